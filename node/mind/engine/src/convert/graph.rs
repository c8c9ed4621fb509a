//! Builds an ONNX graph, one node at a time.

use std::{cell::RefCell, fs::File, path::Path};

use rten_onnx::onnx::{
    AttributeProto, AttributeType, DataType, Dimension, GraphProto, ModelProto, NodeProto,
    OperatorSetIdProto, TensorProto, TensorShapeProto, TypeProto, TypeProtoTensor, ValueInfoProto,
};

use super::blocks::{BLOCK, Blocks};
use crate::error::ModelFault;

/// The domain of operators that ONNX Runtime added.
pub(crate) const MICROSOFT: &str = "com.microsoft";

/// A graph under construction. Every node has one output, named after the node unless said otherwise.
#[derive(Default)]
pub(crate) struct Graph {
    graph: GraphProto,
}

/// The value of a node's attribute.
pub(crate) enum Attribute {
    Int(i64),
    Ints(&'static [i64]),
    Float(f32),
}

impl Graph {
    /// Adds an input; `None` stands for a length that varies.
    pub(crate) fn input(&mut self, name: &str, kind: DataType, shape: &[Option<usize>]) {
        self.graph.input.push(described(name, kind, shape));
    }

    pub(crate) fn output(&mut self, name: &str, shape: &[Option<usize>]) {
        self.graph
            .output
            .push(described(name, DataType::FLOAT, shape));
    }

    /// Adds weights from little-endian bytes.
    pub(crate) fn raw(&mut self, name: &str, kind: DataType, shape: &[usize], bytes: Vec<u8>) {
        self.graph.initializer.push(TensorProto {
            dims: shape.iter().map(|size| *size as i64).collect(),
            data_type: Some(kind),
            raw_data: Some(RefCell::new(bytes)),
            name: Some(name.to_owned()),
            ..TensorProto::default()
        });
    }

    pub(crate) fn floats(&mut self, name: &str, shape: &[usize], data: &[f32]) {
        let bytes = data.iter().flat_map(|one| one.to_le_bytes()).collect();
        self.raw(name, DataType::FLOAT, shape, bytes);
    }

    pub(crate) fn integers(&mut self, name: &str, data: &[i64]) {
        let bytes = data.iter().flat_map(|one| one.to_le_bytes()).collect();
        self.raw(name, DataType::INT64, &[data.len()], bytes);
    }

    /// Adds a node and returns the name of its first output. Pass an empty name for an omitted input.
    pub(crate) fn node(
        &mut self,
        name: &str,
        (domain, kind): (&str, &str),
        inputs: &[&str],
        more_outputs: &[&str],
        attributes: &[(&str, Attribute)],
    ) -> String {
        let outputs = [name].into_iter().chain(more_outputs.iter().copied());
        self.graph.node.push(NodeProto {
            domain: (!domain.is_empty()).then(|| domain.to_owned()),
            // The engine looks up values by name, so a node must not share its name with a value.
            name: Some(format!("node.{name}")),
            input: inputs.iter().map(|&input| input.to_owned()).collect(),
            output: outputs.map(str::to_owned).collect(),
            op_type: Some(kind.to_owned()),
            attribute: attributes.iter().map(attribute).collect(),
        });
        name.to_owned()
    }

    /// Multiplies `input` by a 4-bit block-quantised matrix.
    pub(crate) fn times(&mut self, name: &str, input: &str, matrix: Blocks) -> String {
        let (rows, columns) = (matrix.rows, matrix.columns);
        let (quants, scales) = (format!("{name}.quants"), format!("{name}.scales"));
        let blocks = columns / BLOCK;
        let shape = [rows, blocks, BLOCK / 2];
        self.raw(&quants, DataType::UINT8, &shape, matrix.packed);
        self.floats(&scales, &[rows, blocks], &matrix.scales);
        let attributes = [
            ("K", Attribute::Int(columns as i64)),
            ("N", Attribute::Int(rows as i64)),
            ("bits", Attribute::Int(4)),
            ("block_size", Attribute::Int(BLOCK as i64)),
            // The input may be rounded to eight bits where that is faster.
            ("accuracy_level", Attribute::Int(4)),
        ];
        let inputs = [input, &quants, &scales];
        self.node(name, (MICROSOFT, "MatMulNBits"), &inputs, &[], &attributes)
    }

    /// Writes the graph as an ONNX file.
    ///
    /// # Errors
    /// [`ModelFault::File`].
    pub(crate) fn write(self, path: &Path) -> Result<(), ModelFault> {
        let opset = |domain: &str, version| OperatorSetIdProto {
            domain: Some(domain.to_owned()),
            version: Some(version),
        };
        let model = ModelProto {
            ir_version: Some(10),
            graph: Some(self.graph),
            opset_import: vec![opset("", 21), opset(MICROSOFT, 1)],
            producer_name: Some("pagi".to_owned()),
            ..ModelProto::default()
        };
        let file = File::create(path).map_err(|error| ModelFault::file(path, &error))?;
        let synced = file
            .try_clone()
            .map_err(|error| ModelFault::file(path, &error))?;
        model
            .write_file(file)
            .map_err(|error| ModelFault::engine(format!("{error:?}")))?;
        synced
            .sync_all()
            .map_err(|error| ModelFault::file(path, &error))
    }
}

fn attribute((name, value): &(&str, Attribute)) -> AttributeProto {
    let mut attribute = AttributeProto {
        name: Some((*name).to_owned()),
        ..AttributeProto::default()
    };
    match value {
        Attribute::Int(value) => {
            attribute.i = Some(*value);
            attribute.r#type = Some(AttributeType::INT);
        }
        Attribute::Ints(values) => {
            attribute.ints = values.to_vec();
            attribute.r#type = Some(AttributeType::INTS);
        }
        Attribute::Float(value) => {
            attribute.f = Some(*value);
            attribute.r#type = Some(AttributeType::FLOAT);
        }
    }
    attribute
}

/// An input or output; `None` stands for a length that varies.
pub(crate) fn described(name: &str, kind: DataType, shape: &[Option<usize>]) -> ValueInfoProto {
    let dimension = |(at, size): (usize, &Option<usize>)| Dimension {
        dim_value: size.map(|size| size as i64),
        dim_param: size.is_none().then(|| format!("{name}_{at}")),
    };
    ValueInfoProto {
        name: Some(name.to_owned()),
        r#type: Some(TypeProto {
            tensor_type: Some(TypeProtoTensor {
                elem_type: Some(kind),
                shape: Some(TensorShapeProto {
                    dim: shape.iter().enumerate().map(dimension).collect(),
                }),
            }),
            sequence: None,
        }),
    }
}
