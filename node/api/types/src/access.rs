//! Who may do what on a node: named tokens and paired phones.

use std::{collections::BTreeSet, fmt, net::IpAddr, str::FromStr};

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// What a token may do. Only `admin` includes other rights.
#[derive(
    Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize, JsonSchema,
)]
#[serde(rename_all = "snake_case")]
pub enum Right {
    /// See memory, messages, schedules, events and the swarm.
    Read,
    /// Give goals.
    Ask,
    /// Allow or refuse single calls.
    Approve,
    /// All that the node's owner can do.
    Admin,
}

impl fmt::Display for Right {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(match self {
            Self::Read => "read",
            Self::Ask => "ask",
            Self::Approve => "approve",
            Self::Admin => "admin",
        })
    }
}

impl FromStr for Right {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        serde_json::from_value(text.into())
            .map_err(|_| "the rights are read, ask, approve and admin")
    }
}

/// `POST /tokens` and `GET /whoami`: somebody, and what they may do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
// A misspelt `twin_id` must not open every twin.
#[serde(deny_unknown_fields)]
pub struct Grant {
    /// Up to 64 letters, digits, `-` and `_`; unique among tokens and phones.
    pub name: String,
    /// At least one right.
    pub rights: BTreeSet<Right>,
    /// The only twin that the rights hold for. Not with `admin`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub twin_id: Option<String>,
}

/// A token or a phone that the node knows.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Holder {
    /// Its name and rights.
    pub grant: Grant,
    /// When it was made or paired, RFC 3339.
    pub created_at: String,
}

/// The answer to `POST /tokens`.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct NewToken {
    /// The secret. The node keeps only its hash, and cannot show it again.
    pub token: String,
}

/// `POST /phones`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct PairPhone {
    /// What the phone may do. Never `admin`.
    pub grant: Grant,
    /// The address of this machine to listen on; its private IPv4 address unless given.
    pub address: Option<IpAddr>,
    /// The port to listen on; a free one unless given.
    pub port: Option<u16>,
}

/// The answer to `POST /phones`.
#[derive(Clone, Serialize, Deserialize, JsonSchema)]
pub struct Pairing {
    /// What the phone opens. It works once, for five minutes, and until another one is made.
    pub url: String,
    /// The same as a QR code, in SVG.
    pub qr_svg: String,
    /// SHA-256 of the certificate that the phone must be shown.
    pub fingerprint: String,
}

/// `GET /phones`.
#[derive(Clone, Debug, Serialize, Deserialize, JsonSchema)]
pub struct Phones {
    /// The paired phones, the oldest first.
    pub phones: Vec<Holder>,
    /// Where the node listens for phones, if it does.
    pub url: Option<String>,
    /// SHA-256 of the certificate there.
    pub fingerprint: Option<String>,
}
