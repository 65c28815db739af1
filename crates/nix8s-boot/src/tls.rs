//! The TLS identity of the boot server. Installers pin its certificate by the digest on their kernel command line.

use std::io;
use std::sync::Arc;

use nix8s_core::value::digest::sha256;
use nix8s_core::value::redacted::Redacted;
use rustls::ServerConfig;
use rustls::crypto::ring::default_provider;
use rustls::pki_types::CertificateDer;
use rustls::pki_types::PrivateKeyDer;
use rustls::pki_types::pem::PemObject;
use rustls::version::TLS13;

/// The server's certificate and key.
#[derive(Debug, Clone)]
pub struct Identity {
    /// The SHA-256 of the certificate, in hexadecimal digits.
    pub pin: String,
    pub(crate) config: Arc<ServerConfig>,
}

impl Identity {
    /// Reads a certificate and its key from PEM.
    ///
    /// # Errors
    /// When the certificate or the key is missing, or they do not belong together.
    pub fn from_pem(pem: &Redacted) -> io::Result<Self> {
        let pem = pem.expose().as_bytes();
        let certificate = CertificateDer::from_pem_slice(pem).map_err(io::Error::other)?;
        let key = PrivateKeyDer::from_pem_slice(pem).map_err(io::Error::other)?;
        let pin = sha256(&certificate);
        let builder =
            ServerConfig::builder_with_provider(default_provider().into()).with_protocol_versions(&[&TLS13]);
        let config = builder
            .and_then(|builder| builder.with_no_client_auth().with_single_cert(vec![certificate], key));
        let mut config = config.map_err(io::Error::other)?;
        // Session tickets are useless, because an installer connects once.
        config.send_tls13_tickets = 0;
        Ok(Self { pin, config: Arc::new(config) })
    }
}
