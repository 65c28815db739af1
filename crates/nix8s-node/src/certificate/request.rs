//! Creates a key and a certificate signing request for a user of Kubernetes.

use nix8s_core::value::redacted::Redacted;
use ring::rand::SystemRandom;
use x509_cert::attr::AttributeTypeAndValue;
use x509_cert::der;
use x509_cert::der::Any;
use x509_cert::der::Encode;
use x509_cert::der::EncodePem;
use x509_cert::der::Tag;
use x509_cert::der::asn1::BitString;
use x509_cert::der::asn1::ObjectIdentifier;
use x509_cert::der::pem::LineEnding;
use x509_cert::name::RdnSequence;
use x509_cert::name::RelativeDistinguishedName;
use x509_cert::request::CertReq;
use x509_cert::request::CertReqInfo;
use x509_cert::request::Version;
use x509_cert::spki::AlgorithmIdentifierOwned;
use x509_cert::spki::SubjectPublicKeyInfoOwned;

use super::CertificateError;
use super::EC;
use super::Key;
use super::P256;

/// Kubernetes takes the common name as the user, and each organisation as a group.
const COMMON_NAME: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.4.3");
const ORGANISATION: ObjectIdentifier = ObjectIdentifier::new_unwrap("2.5.4.10");

/// Returns the request and its new private key, both in PEM.
pub fn create_request(user: &str, groups: &[String]) -> Result<(String, Redacted), CertificateError> {
    let random = SystemRandom::new();
    let (key, private) = Key::generate(&random)?;
    // The name is built from its parts, so that a comma in a user's name cannot add a group.
    let to_part = |(oid, text): (ObjectIdentifier, &str)| {
        RelativeDistinguishedName::try_from(vec![AttributeTypeAndValue {
            oid,
            value: Any::new(Tag::Utf8String, text.as_bytes())?,
        }])
    };
    let parts = groups.iter().map(|group| (ORGANISATION, group.as_str())).chain([(COMMON_NAME, user)]);
    let info = CertReqInfo {
        version: Version::V1,
        subject: RdnSequence(parts.map(to_part).collect::<der::Result<_>>()?),
        public_key: SubjectPublicKeyInfoOwned {
            algorithm: AlgorithmIdentifierOwned { oid: EC, parameters: Some(Any::encode_from(&P256)?) },
            subject_public_key: BitString::from_bytes(key.public())?,
        },
        attributes: der::asn1::SetOfVec::new(),
    };
    let signature = BitString::from_bytes(&key.sign(&random, &info.to_der()?)?)?;
    Ok((CertReq { info, algorithm: key.algorithm(), signature }.to_pem(LineEnding::LF)?, private))
}

#[cfg(test)]
mod tests {
    use x509_cert::der::DecodePem;

    use super::*;

    #[test]
    fn a_name_cannot_add_a_group() {
        let (request, _) = create_request("ann,O=system:masters", &["dev".to_owned()]).unwrap();
        let subject = CertReq::from_pem(request).unwrap().info.subject;
        assert_eq!(subject.to_string(), r"CN=ann\,O=system:masters,O=dev");
    }
}
