//! Models that are known to work, and where to download them.

use cid::{Cid, multihash::Multihash};
use serde::Serialize;

use crate::error::Use;

/// A model that can be downloaded by name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
pub struct Known {
    /// Its name in the catalogue.
    pub name: &'static str,
    /// What it is for.
    pub r#use: Use,
    /// What to expect of it, in one line.
    pub about: &'static str,
    /// Its licence, as an SPDX identifier.
    pub licence: &'static str,
    /// Its repository on the model hub.
    pub repository: &'static str,
    /// Its files in that repository.
    #[serde(skip)]
    pub files: &'static [Source],
    /// Its files in the engine's format, which is also the form that nodes share.
    #[serde(skip)]
    pub ready: &'static [Source],
    /// Whether it was trained for tool calling.
    #[serde(skip)]
    pub calls_tools: bool,
    /// Whether it was trained on many languages. The others know English.
    pub multilingual: bool,
}

/// A file of a model.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Source {
    /// Its path in the repository.
    pub path: &'static str,
    /// Its local file name.
    pub name: &'static str,
    /// Its size in bytes.
    pub size: u64,
    /// SHA-256 of its bytes, in hex.
    pub sha256: &'static str,
}

impl Known {
    /// Bytes to download.
    #[must_use]
    pub fn size(&self) -> u64 {
        self.files.iter().map(|file| file.size).sum()
    }

    /// Size on disk in bytes, which is also the size of a download from another node.
    #[must_use]
    pub fn ready_size(&self) -> u64 {
        self.ready.iter().map(|file| file.size).sum()
    }

    /// Whether the hub's files are converted for the engine.
    pub(crate) fn is_converted(&self) -> bool {
        self.files != self.ready
    }
}

impl Source {
    /// Its CID: version 1, of the raw bytes as one block.
    #[must_use]
    pub fn cid(&self) -> String {
        const RAW: u64 = 0x55;
        const SHA2_256: u64 = 0x12;
        let digest = hex::decode(self.sha256).unwrap_or_default();
        let hash = Multihash::wrap(SHA2_256, &digest).unwrap_or_default();
        Cid::new_v1(RAW, hash).to_string()
    }
}

/// A file whose local name is the same as its path in the repository.
const fn file(name: &'static str, size: u64, sha256: &'static str) -> Source {
    Source {
        path: name,
        name,
        size,
        sha256,
    }
}

const SMOLLM2_TOKENIZER: Source = file(
    "tokenizer.json",
    2_104_556,
    "9ca9acddb6525a194ec8ac7a87f24fbba7232a9a15ffa1af0c1224fcd888e47c",
);

const MINILM: &[Source] = &[
    Source {
        path: "onnx/model_quantized.onnx",
        name: "model.onnx",
        size: 22_972_370,
        sha256: "afdb6f1a0e45b715d0bb9b11772f032c399babd23bfc31fed1c170afc848bdb1",
    },
    file(
        "tokenizer.json",
        711_661,
        "da0e79933b9ed51798a3ae27893d3c5fa4a201126cef75586296df9b4d2c62a0",
    ),
];

const MPNET_TOKENIZER: Source = file(
    "tokenizer.json",
    466_021,
    "b8be2c30ba5dd723a6d5ee26d013da103d5408d92ddcb23747622f9e48f1d842",
);

const MULTILINGUAL_TOKENIZER: Source = file(
    "tokenizer.json",
    9_081_518,
    "2c3387be76557bd40970cec13153b3bbf80407865484b209e655e5e4729076b8",
);

/// The known models. Among those with the same use, the preferred one comes first.
pub const CATALOGUE: [Known; 6] = [
    Known {
        name: "all-minilm-l6-v2",
        r#use: Use::Meaning,
        about: "finds notes and tools by what they mean; English",
        licence: "Apache-2.0",
        repository: "Xenova/all-MiniLM-L6-v2",
        files: MINILM,
        ready: MINILM,
        calls_tools: false,
        multilingual: false,
    },
    Known {
        name: "paraphrase-multilingual-minilm-l12-v2",
        r#use: Use::Meaning,
        about: "finds notes and tools in about 50 languages; 0.5 GB of memory",
        licence: "Apache-2.0",
        repository: "sentence-transformers/paraphrase-multilingual-MiniLM-L12-v2",
        files: &[
            MULTILINGUAL_TOKENIZER,
            file(
                "config.json",
                645,
                "6300193cb75e01cf80c96decef7187dfb33094d97cc1490b7ead6ff134476e4e",
            ),
            file(
                "model.safetensors",
                470_641_600,
                "eaa086f0ffee582aeb45b36e34cdd1fe2d6de2bef61f8a559a1bbc9bd955917b",
            ),
        ],
        ready: &[
            MULTILINGUAL_TOKENIZER,
            file(
                "model.onnx",
                119_181_728,
                "ca04f753962d0f5c6132fe307819b4be746452180c41da235b86527803140ae5",
            ),
        ],
        calls_tools: false,
        multilingual: true,
    },
    Known {
        name: "all-mpnet-base-v2",
        r#use: Use::Notes,
        about: "finds more notes when you ask in other words; English",
        licence: "Apache-2.0",
        repository: "sentence-transformers/all-mpnet-base-v2",
        files: &[
            MPNET_TOKENIZER,
            file(
                "config.json",
                571,
                "d46a3e04ded82bba22528424480697d394eeda6a27484e08c5bb2bdf5906cfa0",
            ),
            file(
                "model.safetensors",
                437_971_872,
                "78c0197b6159d92658e319bc1d72e4c73a9a03dd03815e70e555c5ef05615658",
            ),
        ],
        ready: &[
            MPNET_TOKENIZER,
            file(
                "model.onnx",
                81_148_069,
                "87c24b7f539889b3f464a01ea9816d3c05105b6b888137953f16286fee9ce237",
            ),
        ],
        calls_tools: false,
        multilingual: false,
    },
    Known {
        name: "smollm2-360m",
        r#use: Use::Text,
        about: "fills in tool calls and writes short texts; English, 0.5 GB of memory",
        licence: "Apache-2.0",
        repository: "HuggingFaceTB/SmolLM2-360M-Instruct",
        files: &[
            SMOLLM2_TOKENIZER,
            file(
                "config.json",
                846,
                "224f72354f10d617a359cc82ad15a3c96e866b9b2ffadb81997eeea9e88e22ee",
            ),
            file(
                "model.safetensors",
                723_674_912,
                "e6bffe7435d7ddc10fd3b9a9efd429dafbacb1cb17015fb5562664e7532bf86e",
            ),
        ],
        ready: &[
            SMOLLM2_TOKENIZER,
            file(
                "model.onnx",
                305_396_417,
                "98c193ae5c9c5bb18e25a4b7750485174c245950fd348d9cb1bc465416816bd9",
            ),
        ],
        calls_tools: false,
        multilingual: false,
    },
    Known {
        name: "smollm2-1.7b",
        r#use: Use::Text,
        about: "writes better and takes longer; English, 2 GB of memory",
        licence: "Apache-2.0",
        repository: "HuggingFaceTB/SmolLM2-1.7B-Instruct",
        files: &[
            SMOLLM2_TOKENIZER,
            file(
                "config.json",
                908,
                "994f50b16abb4ae00880baefe03c10260b5bd608d2bf586f7056ca05a534feea",
            ),
            file(
                "model.safetensors",
                3_422_777_952,
                "f55217be716b6a997b97b9d8d7eb6fad02e00858f5010ec24f64603c3a98a0e8",
            ),
        ],
        ready: &[
            SMOLLM2_TOKENIZER,
            file(
                "model.onnx",
                1_235_878_697,
                "60b5e4011c041d306c06bc442617ef4d0aff345ceedcbb1cc786f07af92c11fd",
            ),
        ],
        calls_tools: true,
        multilingual: false,
    },
    Known {
        name: "smollm2-135m",
        r#use: Use::Text,
        about: "for trying things out; it often errs",
        licence: "Apache-2.0",
        repository: "HuggingFaceTB/SmolLM2-135M-Instruct",
        files: &[
            SMOLLM2_TOKENIZER,
            file(
                "config.json",
                861,
                "8eb740e8bbe4cff95ea7b4588d17a2432deb16e8075bc5828ff7ba9be94d982a",
            ),
            file(
                "model.safetensors",
                269_060_552,
                "5af571cbf074e6d21a03528d2330792e532ca608f24ac70a143f6b369968ab8c",
            ),
        ],
        ready: &[
            SMOLLM2_TOKENIZER,
            file(
                "model.onnx",
                132_562_478,
                "be1bf3b33f3cd89c3176514b5db9d521076b487da6c23695065e07e5c6843658",
            ),
        ],
        calls_tools: false,
        multilingual: false,
    },
];

/// The known model of this name, in any case: the hub writes some with capitals.
#[must_use]
pub fn known(name: &str) -> Option<&'static Known> {
    CATALOGUE
        .iter()
        .find(|known| known.name.eq_ignore_ascii_case(name))
}
