//! Compares our names with the output of `javax.security.auth.x500.X500Principal` in Java 17.
#![allow(clippy::unwrap_used)]

use super::*;

/// The name in DER, and Java's text.
const PRINTED_BY_JAVA: &[(&str, &str)] = &[
    // The keywords, and some attributes without one.
    ("3010310e300c06035504030c0576616c7565", "CN=value"),
    ("3010310e300c06035504060c0576616c7565", "C=value"),
    ("3010310e300c06035504070c0576616c7565", "L=value"),
    ("3010310e300c06035504080c0576616c7565", "ST=value"),
    ("3010310e300c06035504090c0576616c7565", "STREET=value"),
    ("3010310e300c060355040a0c0576616c7565", "O=value"),
    ("3010310e300c060355040b0c0576616c7565", "OU=value"),
    (
        "301731153013060a0992268993f22c6401190c0576616c7565",
        "DC=value",
    ),
    (
        "301731153013060a0992268993f22c6401010c0576616c7565",
        "UID=value",
    ),
    (
        "3010310e300c060355040c0c0576616c7565",
        "2.5.4.12=#0c0576616c7565",
    ),
    (
        "30163114301206092a864886f70d0109010c0576616c7565",
        "1.2.840.113549.1.9.1=#0c0576616c7565",
    ),
    // Text types and other types.
    ("300d310b3009060355040313023132", "CN=12"),
    ("300d310b3009060355040316023132", "CN=12"),
    ("300d310b3009060355040314023132", "CN=12"),
    ("300d310b300906035504031b023132", "CN=12"),
    ("300d310b3009060355040312023132", "CN=#12023132"),
    ("300d310b300906035504031a023132", "CN=#1a023132"),
    ("300d310b3009060355040304023132", "CN=#04023132"),
    (
        "3011310f300d06035504031e06005a006f00eb",
        "CN=\\00Z\\00o\\00\u{fffd}",
    ),
    // Characters that are escaped, and characters that are not.
    ("300e310c300a06035504030c03612c62", "CN=a\\,b"),
    ("300e310c300a06035504030c03613d62", "CN=a\\=b"),
    ("300e310c300a06035504030c03612b62", "CN=a\\+b"),
    ("3010310e300c06035504030c05613c623e63", "CN=a\\<b\\>c"),
    ("300d310b300906035504030c022361", "CN=\\#a"),
    ("300e310c300a06035504030c03612362", "CN=a\\#b"),
    ("300e310c300a06035504030c03613b62", "CN=a\\;b"),
    ("300e310c300a06035504030c03612262", "CN=a\\\"b"),
    ("300e310c300a06035504030c03615c62", "CN=a\\\\b"),
    ("3010310e300c06035504030c052061206220", "CN=\\ a b\\ "),
    ("300d310b300906035504030c022020", "CN=\\ \\ "),
    ("300e310c300a06035504030c03610062", "CN=a\\00b"),
    ("300f310d300b06035504030c045a6fc3ab", "CN=Zoë"),
    ("300e310c300a06035504030c030d610d", "CN=\\\ra\\\r"),
    ("300e310c300a06035504030c03610a62", "CN=a\nb"),
    ("300b3109300706035504030c00", "CN="),
    // Several parts, and several attributes in one part.
    (
        "3040310b300906035504061302444531133011060355040a0c0a41636d652c20496e632e\
         310c300a060355040b0c03446576310e300c06035504030c05616c696365",
        "CN=alice,OU=Dev,O=Acme\\, Inc.,C=DE",
    ),
    (
        "301c311a300a060355040b0c03446576300c06035504030c05616c696365",
        "OU=Dev+CN=alice",
    ),
    ("3000", ""),
];

fn bytes(hexadecimal: &str) -> Vec<u8> {
    let digits = hexadecimal.as_bytes().chunks(2);
    digits
        .map(|pair| u8::from_str_radix(std::str::from_utf8(pair).unwrap(), 16).unwrap())
        .collect()
}

#[test]
fn names_are_printed_as_java_prints_them() {
    for (der, expected) in PRINTED_BY_JAVA {
        let name = Name::from_der(&bytes(der)).unwrap();
        assert_eq!(print(&name).unwrap(), *expected, "{der}");
    }
}

#[test]
fn subject_and_expiry_of_a_certificate_are_found() {
    let mut parameters = rcgen::CertificateParams::default();
    parameters.distinguished_name = rcgen::DistinguishedName::new();
    for (kind, value) in [
        (rcgen::DnType::OrganizationName, "Acme"),
        (rcgen::DnType::CommonName, "alice"),
    ] {
        parameters.distinguished_name.push(kind, value);
    }
    parameters.not_after = rcgen::date_time_ymd(2030, 1, 1);
    let key = rcgen::KeyPair::generate().unwrap();
    let certificate = parameters.self_signed(&key).unwrap();
    assert_eq!(subject(certificate.der()).unwrap(), "CN=alice,O=Acme");
    assert_eq!(expiry(certificate.der()).unwrap(), 1_893_456_000);
    assert!(subject(b"rubbish").is_err());
}
