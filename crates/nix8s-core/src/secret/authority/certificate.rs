//! Certificates (X.509): when they expire, and the digests of their keys.

use jiff::SignedDuration;
use jiff::Timestamp;
use x509_cert::Certificate;
use x509_cert::der::DecodePem;
use x509_cert::der::Encode;
use x509_cert::ext::pkix::SubjectAltName;

/// Certificates are renewed this long before they expire. k3s itself renews certificates when it starts within 90 days of their
/// expiry.
pub const RENEWAL_MARGIN: SignedDuration = SignedDuration::from_hours(30 * 24);

/// How early the expiry of a CA is reported. From then on, the CA expires before the certificates that it signs.
pub const AUTHORITY_WARNING: SignedDuration = SignedDuration::from_hours(365 * 24);

/// The expiry of the first certificate in this PEM, which in a chain is the leaf certificate. `None` if the PEM has no
/// certificate, or a certificate cannot be parsed.
pub fn parse_expiry(pem: &str) -> Option<Timestamp> {
    // The parser panics on empty input.
    let all = if pem.is_empty() { return None } else { Certificate::load_pem_chain(pem.as_bytes()).ok()? };
    let ends = all.first()?.tbs_certificate.validity.not_after.to_unix_duration();
    Timestamp::from_second(i64::try_from(ends.as_secs()).ok()?).ok()
}

/// Whether a certificate has the same names as a new certificate, and more than half of its lifetime left.
pub fn is_still_suitable(pem: &str, new_pem: &str, now: Timestamp) -> bool {
    let parse = |pem: &str| {
        let chain =
            Certificate::load_pem_chain(Some(pem).filter(|pem| pem.contains("-----END "))?.as_bytes())
                .ok()?;
        let certificate = chain.into_iter().next()?.tbs_certificate;
        let names = certificate.get::<SubjectAltName>().ok()?;
        Some(((certificate.subject, names), certificate.validity))
    };
    let (Some((names, validity)), Some((new_names, _))) = (parse(pem), parse(new_pem)) else { return false };
    let middle = (validity.not_before.to_unix_duration() + validity.not_after.to_unix_duration()) / 2;
    names == new_names && now.as_duration().unsigned_abs() < middle
}

/// Whether a private key belongs to a certificate. RSA and ECDSA key files contain their public key; for other keys the answer is `None`.
pub fn has_key(pem: &str, key_pem: &str) -> Option<bool> {
    let certificate = Certificate::from_pem(pem).ok()?;
    let sample =
        certificate.tbs_certificate.subject_public_key_info.subject_public_key.raw_bytes().get(16..48)?;
    let (_, key) = x509_cert::der::pem::decode_vec(key_pem.as_bytes()).ok()?;
    Some(key.windows(sample.len()).any(|window| window == sample))
}

/// Digests of the public keys in these PEM certificates, in order. Two certificates of the same CA have the same digest. Empty if
/// a certificate cannot be parsed.
pub fn digest_public_keys(pem: &str) -> Vec<String> {
    let all = if pem.is_empty() {
        Vec::new()
    } else {
        Certificate::load_pem_chain(pem.as_bytes()).unwrap_or_default()
    };
    let key = |one: &Certificate| one.tbs_certificate.subject_public_key_info.to_der().ok();
    all.iter().filter_map(key).map(|key| crate::value::digest::short_sha256(&key)).collect()
}

/// Made by `openssl req -x509 -newkey ed25519 -subj /CN=kube-apiserver`.
#[cfg(test)]
pub(crate) const ENDS_2027: &str = "-----BEGIN CERTIFICATE-----\n\
    MIIBRjCB+aADAgECAhQLKerasGf/M73cDrRqWyGsRxo7eDAFBgMrZXAwGTEXMBUG\n\
    A1UEAwwOa3ViZS1hcGlzZXJ2ZXIwHhcNMjYxMjIwMTE0MzE2WhcNMjcxMjIwMTE0\n\
    MzE2WjAZMRcwFQYDVQQDDA5rdWJlLWFwaXNlcnZlcjAqMAUGAytlcAMhAD4UzLy6\n\
    XWjCUqKzNs0aYcqC2ArTgXNaJWwkuLI5ByDdo1MwUTAdBgNVHQ4EFgQUX3qeC+zC\n\
    rfdtly6rDFqUxH9B+tgwHwYDVR0jBBgwFoAUX3qeC+zCrfdtly6rDFqUxH9B+tgw\n\
    DwYDVR0TAQH/BAUwAwEB/zAFBgMrZXADQQC8eopwZ2YtJFytqkc/OZ2aghz0wFsu\n\
    jrigLWWZyulP9jxCkaDHuF3Y8TB+rPl6zuFyT5uXW8S2dqM2bbcd54UC\n\
    -----END CERTIFICATE-----\n";

/// Made with the same command.
#[cfg(test)]
pub(crate) const ENDS_2028: &str = "-----BEGIN CERTIFICATE-----\n\
    MIIBRjCB+aADAgECAhQe5F1/QGf6zFPeYZzRE6RmTrXM4jAFBgMrZXAwGTEXMBUG\n\
    A1UEAwwOa3ViZS1hcGlzZXJ2ZXIwHhcNMjYxMjIwMTE0ODI2WhcNMjgxMjE5MTE0\n\
    ODI2WjAZMRcwFQYDVQQDDA5rdWJlLWFwaXNlcnZlcjAqMAUGAytlcAMhAP6pHZnd\n\
    qmUtqF4yOaEABK2CCU/oGJwvT4JTw3Txy2wzo1MwUTAdBgNVHQ4EFgQUO1khegYw\n\
    BtYsZeXfgdCYDau9RzIwHwYDVR0jBBgwFoAUO1khegYwBtYsZeXfgdCYDau9RzIw\n\
    DwYDVR0TAQH/BAUwAwEB/zAFBgMrZXADQQDb9DG7jcsW7A2HwNdRQkvY+tlgrqak\n\
    ROGAgqRKJdSbP8NgxnqHosYF41vtTUDRDX7kb1040Tacclz1YIMCthQI\n\
    -----END CERTIFICATE-----\n";

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_expiry_of_a_certificate_is_read() {
        assert_eq!(
            parse_expiry(ENDS_2027).map(|end| end.to_string()).as_deref(),
            Some("2027-12-20T11:43:16Z")
        );
        // Followed by the certificate of its authority.
        assert_eq!(parse_expiry(&format!("{ENDS_2028}{ENDS_2027}")), parse_expiry(ENDS_2028));
        assert_eq!(parse_expiry("-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n"), None);
        assert_eq!(parse_expiry(""), None);
    }

    #[test]
    fn certificates_are_distinguished_by_their_keys() {
        let both = digest_public_keys(&format!("{ENDS_2028}{ENDS_2027}"));
        assert_eq!(both, [digest_public_keys(ENDS_2028), digest_public_keys(ENDS_2027)].concat());
        assert_ne!(both[0], both[1]);
        assert!(digest_public_keys("").is_empty() && digest_public_keys("nothing").is_empty());
    }
}
