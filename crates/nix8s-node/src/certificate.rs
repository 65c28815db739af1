//! Creates CA certificates. A new CA is self-signed, and can also be cross-signed by the previous CA, so that clients of the
//! previous CA trust it too.

pub mod request;

use std::time::SystemTime;

use jiff::SignedDuration;
use jiff::Timestamp;
use nix8s_core::value::digest;
use nix8s_core::value::redacted::Redacted;
use ring::rand::SecureRandom;
use ring::rand::SystemRandom;
use ring::signature;
use ring::signature::ECDSA_P256_SHA256_ASN1_SIGNING as ECDSA;
use ring::signature::EcdsaKeyPair;
use ring::signature::EcdsaSigningAlgorithm;
use ring::signature::KeyPair;
use ring::signature::RsaKeyPair;
use x509_cert::Certificate;
use x509_cert::TbsCertificate;
use x509_cert::Version;
use x509_cert::der;
use x509_cert::der::Any;
use x509_cert::der::Decode;
use x509_cert::der::DecodePem;
use x509_cert::der::Encode;
use x509_cert::der::EncodePem;
use x509_cert::der::Reader;
use x509_cert::der::SliceReader;
use x509_cert::der::asn1::BitString;
use x509_cert::der::asn1::ObjectIdentifier;
use x509_cert::der::asn1::OctetString;
use x509_cert::der::pem;
use x509_cert::der::pem::LineEnding;
use x509_cert::ext::AsExtension;
use x509_cert::ext::Extension;
use x509_cert::ext::pkix::AuthorityKeyIdentifier;
use x509_cert::ext::pkix::BasicConstraints;
use x509_cert::ext::pkix::KeyUsage;
use x509_cert::ext::pkix::KeyUsages;
use x509_cert::ext::pkix::SubjectKeyIdentifier;
use x509_cert::name::Name;
use x509_cert::serial_number::SerialNumber;
use x509_cert::spki::AlgorithmIdentifierOwned;
use x509_cert::spki::SubjectPublicKeyInfoOwned;
use x509_cert::time::Time;
use x509_cert::time::Validity;

/// How long a CA is valid: ten years, like the CAs of k3s and kubeadm.
const CA_LIFETIME: SignedDuration = SignedDuration::from_hours(3650 * 24);

/// How far certificates are backdated: the clocks of machines differ a little, and a certificate that is not valid yet is refused.
const BACKDATING: SignedDuration = SignedDuration::from_hours(1);

/// The OIDs of id-ecPublicKey and secp256r1 (RFC 5480), and of the signature algorithms (RFC 5758, RFC 4055).
const EC: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.2.1");
const P256: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.3.1.7");
const ECDSA_SHA256: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.4.3.2");
const ECDSA_SHA384: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.10045.4.3.3");
const RSA_SHA256: ObjectIdentifier = ObjectIdentifier::new_unwrap("1.2.840.113549.1.1.11");

/// A new certificate authority (CA).
pub struct Authority {
    /// The CA's certificate, cross-signed by the previous CA, in PEM.
    pub vouched: String,
    /// The CA's self-signed certificate, in PEM.
    pub own: String,
    /// The CA's private key, in PEM.
    pub key: Redacted,
}

/// Why a CA could not be created.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// The certificate of the previous CA is invalid.
    #[error("its current certificate cannot be used")]
    Certificate(#[from] der::Error),
    /// The key of the previous CA is invalid.
    #[error(
        "its current key does not match its certificate, or is not RSA or ECDSA (P-256, P-384) as created by \
         k3s and kubeadm"
    )]
    Key,
    /// The certificate is signed by another CA.
    #[error("it has no self-signed certificate")]
    NotAlone,
    /// There are no random numbers.
    #[error("this machine has no random number generator")]
    Random,
}

/// Why kubeadm cannot create a working cluster with the user's certificate authority.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum UnusableAuthority {
    /// The file is not a certificate, or contains a private key, which kubeadm would publish with the file.
    #[error("pki.caCert must be a PEM certificate, without a private key")]
    NoCertificate,
    /// The file is a chain: the controller manager would not start, and the API server would accept all clients of the parent CA.
    #[error(
        "pki.caCert has several certificates: keep only the certificate of the CA that signs, without its chain"
    )]
    Chain,
    /// The certificate is not a CA certificate, so clients would refuse every certificate that it signs.
    #[error("pki.caCert is not the certificate of a CA: its basic constraints need CA:TRUE")]
    NotAuthority,
    /// The certificate has expired, or is not valid yet.
    #[error("pki.caCert has expired, or is not valid yet")]
    NotValidNow,
    /// The key is unusable. kubeadm would treat a CA with an unreadable key as an external CA.
    #[error(
        "pki.caKey must be the private key of pki.caCert, as PEM without a passphrase: RSA with 2048 to 4096 bits, \
         or ECDSA with P-256 or P-384"
    )]
    Key,
}

/// Checks the user's CA certificate, and its key if the key is given.
pub fn check_own_authority(
    certificate: &str,
    key: Option<&Redacted>,
    now: Timestamp,
) -> Result<(), UnusableAuthority> {
    let blocks = list_pem_blocks(certificate, "CERTIFICATE");
    let parsed = match blocks.as_slice() {
        _ if certificate.contains("PRIVATE KEY") => None,
        [] => None,
        [only] => Certificate::from_pem(only).ok(),
        [_, _, ..] => return Err(UnusableAuthority::Chain),
    };
    let signed = parsed.ok_or(UnusableAuthority::NoCertificate)?.tbs_certificate;
    if !signed.get::<BasicConstraints>().is_ok_and(|found| found.is_some_and(|(_, it)| it.ca)) {
        return Err(UnusableAuthority::NotAuthority);
    }
    let Validity { not_before, not_after } = signed.validity;
    if not_before.to_system_time() > (now + BACKDATING).into() || not_after.to_system_time() < now.into() {
        return Err(UnusableAuthority::NotValidNow);
    }
    let public = signed.subject_public_key_info.subject_public_key.raw_bytes();
    let fits = |key: &Redacted| {
        let blocks = list_pem_blocks(key.expose(), "PRIVATE KEY");
        blocks
            .first()
            .is_some_and(|block| Key::from_pem(&Redacted::new(*block), public, &SystemRandom::new()).is_ok())
    };
    if key.is_none_or(fits) { Ok(()) } else { Err(UnusableAuthority::Key) }
}

/// Lists the PEM blocks whose label ends with `label`. OpenSSL writes other blocks and plain text into the same files.
fn list_pem_blocks<'a>(text: &'a str, label: &str) -> Vec<&'a str> {
    let end = format!("{label}-----");
    let cut = |(start, _)| {
        let block: &str = &text[start..];
        let last_line = block.find("-----END ")?;
        let length = last_line + block[last_line..].lines().next()?.trim_end().len();
        Some(&block[..length]).filter(|block| block.ends_with(&end))
    };
    text.match_indices("-----BEGIN ").filter_map(cut).collect()
}

/// The signer of a certificate.
struct Issuer<'a> {
    name: &'a Name,
    key: &'a Key,
    /// The subject key identifier in the issuer's certificate. Clients may use it to find the next certificate in a chain.
    id: Option<SubjectKeyIdentifier>,
}

/// Creates the successor of a CA, whose certificate and key are given in PEM.
pub fn create_successor(
    certificate: &str,
    key: &Redacted,
    name: &str,
) -> Result<Authority, CertificateError> {
    let before = Certificate::load_pem_chain(certificate.as_bytes())?;
    let before = &before.first().ok_or(CertificateError::Key)?.tbs_certificate;
    let public = before.subject_public_key_info.subject_public_key.raw_bytes();
    let random = SystemRandom::new();
    let signer = Key::from_pem(key, public, &random)?;
    let (own, key) = Key::generate(&random)?;
    let name: Name = format!("CN={name}@{}", Timestamp::now().as_second()).parse()?;
    let id = before.get::<SubjectKeyIdentifier>()?.map(|(_, id)| id);
    let former = Issuer { name: &before.subject, key: &signer, id };
    let itself = Issuer { name: &name, key: &own, id: None };
    Ok(Authority {
        vouched: issue_ca_certificate(&name, own.public(), &former, &random)?,
        own: issue_ca_certificate(&name, own.public(), &itself, &random)?,
        key,
    })
}

/// Creates a CA with exactly this name and no link to another CA. Returns the certificate and the key, in PEM.
pub fn create_unrelated_authority(name: &str) -> Result<(String, Redacted), CertificateError> {
    let random = SystemRandom::new();
    let (own, key) = Key::generate(&random)?;
    let name: Name = format!("CN={name}").parse()?;
    Ok((
        issue_ca_certificate(&name, own.public(), &Issuer { name: &name, key: &own, id: None }, &random)?,
        key,
    ))
}

/// Extracts the new CA's self-signed certificate from the bundle that a rotation has left.
pub fn extract_standalone_certificate(certificates: &str) -> Result<String, CertificateError> {
    let all = Certificate::load_pem_chain(certificates.as_bytes())?;
    let key = |one: &Certificate| one.tbs_certificate.subject_public_key_info.clone();
    let is_own = |one: &&Certificate| {
        one.tbs_certificate.subject == one.tbs_certificate.issuer && all.first().map(key) == Some(key(one))
    };
    Ok(all.iter().find(is_own).ok_or(CertificateError::NotAlone)?.to_pem(LineEnding::LF)?)
}

/// A key that signs certificates.
enum Key {
    /// An ECDSA key, with its signature algorithm.
    Ecdsa(ObjectIdentifier, EcdsaKeyPair),
    Rsa(RsaKeyPair),
}

impl Key {
    /// Generates a key, and returns it with its PEM.
    fn generate(random: &SystemRandom) -> Result<(Self, Redacted), CertificateError> {
        let document = EcdsaKeyPair::generate_pkcs8(&ECDSA, random).map_err(|_| CertificateError::Random)?;
        let pair = EcdsaKeyPair::from_pkcs8(&ECDSA, document.as_ref(), random)
            .map_err(|_| CertificateError::Random)?;
        let text = pem::encode_string("PRIVATE KEY", LineEnding::LF, document.as_ref());
        Ok((Self::Ecdsa(ECDSA_SHA256, pair), Redacted::new(text.map_err(der::Error::from)?)))
    }

    /// Parses a PEM key that k3s or kubeadm (SEC 1, PKCS #1) or this module (PKCS #8) has written.
    fn from_pem(key: &Redacted, public: &[u8], random: &SystemRandom) -> Result<Self, CertificateError> {
        let (label, document) =
            pem::decode_vec(key.expose().as_bytes()).map_err(|_| CertificateError::Key)?;
        let ecdsa = |curve: &'static EcdsaSigningAlgorithm, signs| {
            let pair = if label == "EC PRIVATE KEY" {
                let private = extract_private_scalar(&document).ok()?;
                EcdsaKeyPair::from_private_key_and_public_key(curve, &private, public, random)
            } else {
                EcdsaKeyPair::from_pkcs8(curve, &document, random)
            };
            Some(Self::Ecdsa(signs, pair.ok()?))
        };
        let rsa = || {
            let is_plain = label == "RSA PRIVATE KEY";
            let pair =
                if is_plain { RsaKeyPair::from_der(&document) } else { RsaKeyPair::from_pkcs8(&document) };
            Some(Self::Rsa(pair.ok()?))
        };
        let key = ecdsa(&ECDSA, ECDSA_SHA256)
            .or_else(|| ecdsa(&signature::ECDSA_P384_SHA384_ASN1_SIGNING, ECDSA_SHA384))
            .or_else(rsa);
        // A key that does not belong to the certificate could not sign for it.
        key.filter(|key| key.public() == public).ok_or(CertificateError::Key)
    }

    fn public(&self) -> &[u8] {
        match self {
            Self::Ecdsa(_, pair) => pair.public_key().as_ref(),
            Self::Rsa(pair) => pair.public_key().as_ref(),
        }
    }

    /// The signature algorithm, as certificates name it.
    fn algorithm(&self) -> AlgorithmIdentifierOwned {
        match self {
            Self::Ecdsa(oid, _) => AlgorithmIdentifierOwned { oid: *oid, parameters: None },
            Self::Rsa(_) => AlgorithmIdentifierOwned { oid: RSA_SHA256, parameters: Some(Any::null()) },
        }
    }

    fn sign(&self, random: &SystemRandom, message: &[u8]) -> Result<Vec<u8>, CertificateError> {
        match self {
            Self::Ecdsa(_, pair) => pair.sign(random, message).map(|signature| signature.as_ref().to_vec()),
            Self::Rsa(pair) => {
                let mut signature = vec![0; pair.public().modulus_len()];
                pair.sign(&signature::RSA_PKCS1_SHA256, random, message, &mut signature).map(|()| signature)
            }
        }
        .map_err(|_| CertificateError::Random)
    }
}

/// Extracts the private scalar from an ECPrivateKey (RFC 5915), whose other fields are optional.
fn extract_private_scalar(document: &[u8]) -> der::Result<Vec<u8>> {
    SliceReader::new(document)?.sequence(|fields| {
        u8::decode(fields)?;
        let private = OctetString::decode(fields)?;
        fields.read_slice(fields.remaining_len())?;
        Ok(private.into_bytes())
    })
}

/// Issues a CA certificate for this public key (ECDSA, P-256), in PEM.
fn issue_ca_certificate(
    name: &Name,
    key: &[u8],
    issuer: &Issuer<'_>,
    random: &SystemRandom,
) -> Result<String, CertificateError> {
    let algorithm = issuer.key.algorithm();
    let curve = AlgorithmIdentifierOwned { oid: EC, parameters: Some(Any::encode_from(&P256)?) };
    let mut serial = [0; 16];
    random.fill(&mut serial).map_err(|_| CertificateError::Random)?;
    // The serial number must be positive.
    serial[0] = serial[0] & 0x7f | 1;
    let time = |at: Timestamp| Time::try_from(SystemTime::from(at));
    let now = Timestamp::now();
    let tbs = TbsCertificate {
        version: Version::V3,
        serial_number: SerialNumber::new(&serial)?,
        signature: algorithm.clone(),
        issuer: issuer.name.clone(),
        validity: Validity { not_before: time(now - BACKDATING)?, not_after: time(now + CA_LIFETIME)? },
        subject: name.clone(),
        subject_public_key_info: SubjectPublicKeyInfoOwned {
            algorithm: curve,
            subject_public_key: BitString::from_bytes(key)?,
        },
        issuer_unique_id: None,
        subject_unique_id: None,
        extensions: Some(build_ca_extensions(name, key, issuer.id.clone())?),
    };
    let signature = BitString::from_bytes(&issuer.key.sign(random, &tbs.to_der()?)?)?;
    Ok(Certificate { tbs_certificate: tbs, signature_algorithm: algorithm, signature }
        .to_pem(LineEnding::LF)?)
}

/// Builds the extensions of a CA certificate (RFC 5280, 4.2.1).
fn build_ca_extensions(
    name: &Name,
    key: &[u8],
    issuer: Option<SubjectKeyIdentifier>,
) -> der::Result<Vec<Extension>> {
    let signs = KeyUsages::DigitalSignature | KeyUsages::KeyEncipherment | KeyUsages::KeyCertSign;
    // Any identifier works that is always the same for a key.
    let id = SubjectKeyIdentifier(OctetString::new(&digest::sha256(key).as_bytes()[..20])?);
    let mut all = vec![
        BasicConstraints { ca: true, path_len_constraint: None }.to_extension(name, &[])?,
        KeyUsage(signs).to_extension(name, &[])?,
        id.to_extension(name, &[])?,
    ];
    if let Some(SubjectKeyIdentifier(id)) = issuer {
        let issuer = AuthorityKeyIdentifier { key_identifier: Some(id), ..AuthorityKeyIdentifier::default() };
        all.push(issuer.to_extension(name, &[])?);
    }
    Ok(all)
}

#[cfg(test)]
mod tests {
    use nix8s_core::secret::authority::Trust;

    use super::*;

    /// In k3s's format: created with `openssl ecparam -genkey` and `openssl req -x509`, and not used anywhere.
    const KEY: &str = "-----BEGIN EC PRIVATE KEY-----\n\
        MHcCAQEEIGTQKTGfUrKJzJjwpr1eyVXIjjtU0wpdVWqsYnlGLU+doAoGCCqGSM49\n\
        AwEHoUQDQgAElz58h5WB5HInQ+6pbEGfbrvSYwT7MPgrlmNhXWIYHlvZIz6v1/vI\n\
        kHfGeuRs0REbRF6Nx0pmDtI98eExDGUFzA==\n\
        -----END EC PRIVATE KEY-----\n";
    const CERTIFICATE: &str = "-----BEGIN CERTIFICATE-----\n\
        MIIBrjCCAVOgAwIBAgIUBR6PuUwd4adDsizGRkS/LhumDacwCgYIKoZIzj0EAwIw\n\
        IzEhMB8GA1UEAwwYazNzLXNlcnZlci1jYUAxNzAwMDAwMDAwMCAXDTI2MTIyMTA0\n\
        MDcyM1oYDzIxMjYxMTI3MDQwNzIzWjAjMSEwHwYDVQQDDBhrM3Mtc2VydmVyLWNh\n\
        QDE3MDAwMDAwMDAwWTATBgcqhkjOPQIBBggqhkjOPQMBBwNCAASXPnyHlYHkcidD\n\
        7qlsQZ9uu9JjBPsw+CuWY2FdYhgeW9kjPq/X+8iQd8Z65GzRERtEXo3HSmYO0j3x\n\
        4TEMZQXMo2MwYTAdBgNVHQ4EFgQUqo/qqZpdmjhW8DA4bYbOkk9HE3YwHwYDVR0j\n\
        BBgwFoAUqo/qqZpdmjhW8DA4bYbOkk9HE3YwDwYDVR0TAQH/BAUwAwEB/zAOBgNV\n\
        HQ8BAf8EBAMCAqQwCgYIKoZIzj0EAwIDSQAwRgIhANEi4I64d316d7U6X9wO0E0m\n\
        iO4WlXMuONY7eV7bW3DTAiEAhXUeh2T+z/TOT1/iyehfo3ZudVJMMza42cTKxGEI\n\
        Q8g=\n\
        -----END CERTIFICATE-----\n";

    #[test]
    fn an_authority_that_kubeadm_cannot_use_is_refused() {
        let now = "2030-01-01T00:00:00Z".parse().unwrap();
        let check = |certificate: &str, key: &str| {
            check_own_authority(certificate, Some(&Redacted::new(key)), now).err()
        };
        let parameters = "-----BEGIN EC PARAMETERS-----\nBggqhkjOPQMBBw==\n-----END EC PARAMETERS-----\n";
        let exported = format!("subject=CN = ca\n{CERTIFICATE}\n").replace('\n', "\r\n");
        assert_eq!(check(&exported, &format!("{parameters}{KEY}")), None);
        let (other, other_key) = create_unrelated_authority("other").unwrap();
        assert_eq!(check(&format!("{CERTIFICATE}{other}"), KEY), Some(UnusableAuthority::Chain));
        assert_eq!(check(&format!("{CERTIFICATE}{KEY}"), KEY), Some(UnusableAuthority::NoCertificate));
        assert_eq!(check("", KEY), Some(UnusableAuthority::NoCertificate));
        assert_eq!(check(CERTIFICATE, other_key.expose()), Some(UnusableAuthority::Key));
        assert_eq!(
            check_own_authority(CERTIFICATE, None, Timestamp::UNIX_EPOCH),
            Err(UnusableAuthority::NotValidNow)
        );
    }

    /// Whether OpenSSL accepts the last certificate if it trusts the first, given those in between.
    fn accepts(trusted: &str, between: &str, last: &str) -> Option<bool> {
        let directory = tempfile::tempdir().unwrap();
        let at = |name: &str, text: &str| {
            let path = directory.path().join(name);
            std::fs::write(&path, text).unwrap();
            path
        };
        let mut command = std::process::Command::new("openssl");
        command.arg("verify").arg("-CAfile").arg(at("trusted", trusted));
        // OpenSSL refuses a file without certificates.
        if !between.is_empty() {
            command.arg("-untrusted").arg(at("between", between));
        }
        command.arg(at("last", last));
        Some(command.output().ok()?.status.success())
    }

    #[test]
    fn clients_that_trust_an_authority_trust_its_successor() {
        let first = create_successor(CERTIFICATE, &Redacted::new(KEY), "k3s-server-ca").unwrap();
        // An authority that was created here can be replaced too.
        let second = create_successor(&first.own, &first.key, "k3s-server-ca").unwrap();
        let between = format!("{}{}{CERTIFICATE}", first.vouched, first.own);
        assert!(Trust::from_pem(&between).unwrap().former && !Trust::from_pem(&first.own).unwrap().former);
        assert_eq!(extract_standalone_certificate(&between).unwrap(), first.own);
        assert!(matches!(extract_standalone_certificate(&first.vouched), Err(CertificateError::NotAlone)));
        let Some(is_trusted) = accepts(CERTIFICATE, &first.vouched, &second.vouched) else {
            nix8s_lab::report_skipped("there is no openssl");
            return;
        };
        assert!(is_trusted);
        assert_eq!(accepts(&first.own, "", &second.vouched), Some(true));
        assert_eq!(accepts(CERTIFICATE, "", &second.vouched), Some(false));
        assert_eq!(accepts(CERTIFICATE, "", &first.own), Some(false));
    }

    #[test]
    fn a_key_of_another_authority_is_refused() {
        let other = create_successor(CERTIFICATE, &Redacted::new(KEY), "other").unwrap();
        for key in [other.key.expose(), "", "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n"]
        {
            let made = create_successor(CERTIFICATE, &Redacted::new(key), "x");
            assert!(matches!(made, Err(CertificateError::Key)), "{key:?}");
        }
    }

    /// kubeadm makes RSA keys, or what `encryptionAlgorithm` says.
    #[test]
    fn authorities_of_every_kind_are_replaced() {
        let directory = tempfile::tempdir().unwrap();
        let openssl = |arguments: &str| {
            let ran = std::process::Command::new("openssl")
                .args(arguments.split(' '))
                .current_dir(directory.path())
                .output();
            ran.is_ok_and(|ran| ran.status.success())
        };
        if !openssl("version") {
            nix8s_lab::report_skipped("there is no openssl");
            return;
        }
        for kind in [
            "genrsa -traditional -out key 2048",
            "genrsa -out key 2048",
            "ecparam -name secp384r1 -genkey -noout -out key",
        ] {
            assert!(
                openssl(kind) && openssl("req -x509 -new -key key -subj /CN=kubernetes -out crt"),
                "{kind}"
            );
            let read = |name| std::fs::read_to_string(directory.path().join(name)).unwrap();
            let (former, key) = (read("crt"), Redacted::new(read("key")));
            let made = create_successor(&former, &key, "kubernetes").unwrap();
            assert_eq!(accepts(&former, "", &made.vouched), Some(true), "{kind}");
            assert_eq!(accepts(&former, "", &made.own), Some(false), "{kind}");
        }
    }
}
