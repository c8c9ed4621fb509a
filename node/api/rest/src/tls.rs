//! Where phones reach the node, and the certificate that it shows them.

use std::{
    fmt,
    net::{IpAddr, SocketAddr},
    sync::Arc,
    time::{Duration, SystemTime},
};

use pagi_api::ApiError;
use rcgen::{CertificateParams, DnType, ExtendedKeyUsagePurpose, KeyPair};
use rustls::{
    ServerConfig,
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
};
use sha2::{Digest, Sha256};
use tokio_rustls::TlsAcceptor;

const DAY: Duration = Duration::from_secs(86_400);
/// The certificate's validity in days. Apple's systems reject server certificates that are valid for longer.
const VALID_DAYS: u32 = 824;

/// An address with a self-signed certificate for it and the key, both in PEM.
#[derive(Clone, serde::Serialize, serde::Deserialize)]
pub(crate) struct Endpoint {
    pub(crate) address: SocketAddr,
    certificate: String,
    key: String,
}

impl fmt::Debug for Endpoint {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Endpoint({})", self.address)
    }
}

impl Endpoint {
    pub(crate) fn new(address: SocketAddr) -> Result<Self, rcgen::Error> {
        let key = KeyPair::generate()?;
        let mut params = CertificateParams::new([address.ip().to_string()])?;
        params
            .distinguished_name
            .push(DnType::CommonName, "pagi node");
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
        // The phone's clock may be behind.
        params.not_before = (SystemTime::now() - DAY).into();
        params.not_after = params.not_before + DAY * VALID_DAYS;
        Ok(Self {
            address,
            certificate: params.self_signed(&key)?.pem(),
            key: key.serialize_pem(),
        })
    }

    pub(crate) fn url(&self) -> String {
        format!("https://{}/", self.address)
    }

    fn der(&self) -> Result<CertificateDer<'static>, ApiError> {
        CertificateDer::from_pem_slice(self.certificate.as_bytes()).map_err(ApiError::internal)
    }

    /// SHA-256 of the certificate, as `AB:CD:…`.
    pub(crate) fn fingerprint(&self) -> Result<String, ApiError> {
        let pairs = Sha256::digest(self.der()?)
            .into_iter()
            .map(|byte| format!("{byte:02X}"));
        Ok(pairs.collect::<Vec<_>>().join(":"))
    }

    pub(crate) fn acceptor(&self) -> Result<TlsAcceptor, ApiError> {
        let key = PrivateKeyDer::from_pem_slice(self.key.as_bytes()).map_err(ApiError::internal)?;
        let chain = vec![self.der()?];
        ServerConfig::builder_with_provider(rustls::crypto::ring::default_provider().into())
            .with_safe_default_protocol_versions()
            .and_then(|config| config.with_no_client_auth().with_single_cert(chain, key))
            .map(|config| Arc::new(config).into())
            .map_err(ApiError::internal)
    }
}

/// This machine's private IPv4 address. A public one is never chosen for the user.
pub(crate) fn local_address() -> Option<IpAddr> {
    // Bridges of containers and virtual machines have private addresses too.
    let is_physical = |name: &str| {
        ["wl", "en", "eth"]
            .iter()
            .any(|start| name.starts_with(start))
    };
    if_addrs::get_if_addrs()
        .ok()?
        .into_iter()
        .filter(|one| one.is_oper_up() && matches!(one.ip(), IpAddr::V4(ip) if ip.is_private()))
        .min_by_key(|one| !is_physical(&one.name))
        .map(|one| one.ip())
}
