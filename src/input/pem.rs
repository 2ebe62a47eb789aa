//! Reads certificates and keys in PEM with the parser of rustls, whose errors are never shown because they quote the
//! file.

use thiserror::Error;
use tokio_rustls::rustls::pki_types::pem::PemObject as _;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tokio_rustls::rustls::{CertificateError, RootCertStore};

const HYPHENS: &str = "-----";
const BEGIN: &str = "-----BEGIN ";
const END: &str = "-----END ";

/// A PEM file that cannot be used.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Error)]
pub enum PemError {
    /// The file has no certificate, or one that cannot be read.
    #[error(
        "the file has no certificate in PEM, or a damaged one: copy it again, or convert it with `openssl x509`, \
         `openssl pkcs7 -print_certs -inform PEM|DER` or `base64 -d`"
    )]
    Certificates,
    /// The file has no key that can be read.
    #[error(
        "the file has no whole private key in PEM without a passphrase: copy it again, or convert it with \
         `openssl pkey` or `base64 -d`"
    )]
    Key,
}

/// Returns all certificates of a file.
///
/// # Errors
/// Fails if there is none, or if any is damaged or in another format.
pub fn certificates(file: &[u8]) -> Result<Vec<CertificateDer<'static>>, PemError> {
    let text = with_markers_on_lines(file);
    let parsed: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text.as_bytes()).collect();
    let certificates = parsed.map_err(|_| PemError::Certificates)?;

    // The parser silently skips a section that has a damaged marker, or a label that it does not know.
    let is_complete = text.lines().filter(|line| is_certificate_marker(line)).count() == 2 * certificates.len();
    if certificates.is_empty() || !is_complete || certificates.iter().any(is_damaged) {
        return Err(PemError::Certificates);
    }
    Ok(certificates)
}

/// Returns the first private key of a file, which may also contain certificates.
///
/// # Errors
/// Fails if there is none, or if it is damaged or encrypted.
pub(crate) fn private_key(file: &[u8]) -> Result<PrivateKeyDer<'static>, PemError> {
    PrivateKeyDer::from_pem_slice(with_markers_on_lines(file).as_bytes()).map_err(|_| PemError::Key)
}

/// Returns true for the first or last line of certificates in any format, also if a word processor has replaced its
/// hyphens with dashes.
fn is_certificate_marker(line: &str) -> bool {
    let words = line.trim_matches(['-', '\u{2013}', '\u{2014}']);
    let is_marker = words != line && (words.starts_with("BEGIN ") || words.starts_with("END "));
    is_marker && (words.ends_with("CERTIFICATE") || words.ends_with("PKCS7"))
}

/// Returns true if the DER is malformed. Only the parser of trust anchors also accepts X.509 version 1, which is common
/// in client certificates.
fn is_damaged(certificate: &CertificateDer<'_>) -> bool {
    RootCertStore::empty().add(certificate.clone()) == Err(CertificateError::BadEncoding.into())
}

/// Puts each marker on a line of its own, because `cat`, YAML, JSON and `.env` files lose or escape line breaks, and the
/// parser finds a marker only there. Leaves out the sections that are commented out, which this would otherwise enable.
fn with_markers_on_lines(file: &[u8]) -> String {
    // Comments may have any encoding, so invalid bytes are no error.
    let (text, _, _) = encoding_rs::UTF_8.decode(file);
    let text = text.replace("\\n", "\n").replace("\\r", "\r").replace("\\/", "/").replace('\u{feff}', "");

    let mut result = String::new();
    let mut is_in_commented_section = false;
    for line in text.split(['\n', '\r']) {
        // A line of base64 can start with `//` too, but has no hyphens.
        let content = line.trim_start_matches([' ', '\t', '"', '\'']);
        let is_comment = ["#", ";", "//"].iter().any(|mark| content.starts_with(mark)) && line.contains(HYPHENS);
        if line.contains(BEGIN) {
            is_in_commented_section = is_comment;
        }
        if is_comment || is_in_commented_section {
            is_in_commented_section &= !line.contains(END);
            continue;
        }

        for (index, part) in line.split(HYPHENS).enumerate() {
            let is_marker = index > 0 && (part.starts_with("BEGIN ") || part.starts_with("END "));
            let hyphens = if is_marker { HYPHENS } else { "" };
            result.extend([hyphens, part.trim(), hyphens, "\n"]);
        }
    }
    result
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Two self-signed certificates.
    const ONE: &str = "\
-----BEGIN CERTIFICATE-----
MIIBDDCBv6ADAgECAhRKGOL9vijrEkU4qYUMWnESgrzhojAFBgMrZXAwDjEMMAoG
A1UEAwwDb25lMB4XDTI3MDEwNTA0NDYzOFoXDTI3MDEwNjA0NDYzOFowDjEMMAoG
A1UEAwwDb25lMCowBQYDK2VwAyEAwHuijmFOy7QAW4hTR/dYE233mKO4B2dnQZ+E
D49O6ySjLzAtMAwGA1UdEwQFMAMBAf8wHQYDVR0OBBYEFE7J1zaC8kRQk/sm3r7C
adXcK6nxMAUGAytlcANBALKvq26XiodIcrtWXx57292NBBgGdQumK6d38449izSY
CzGqzNLlJxs1iRccDNQZ62xyydx6UAGPG+YNAdDVDAE=
-----END CERTIFICATE-----
";
    const TWO: &str = "\
-----BEGIN CERTIFICATE-----
MIIBDDCBv6ADAgECAhRjyr7kFXTTNyqVqh/dEVmuLc3aYjAFBgMrZXAwDjEMMAoG
A1UEAwwDdHdvMB4XDTI3MDEwNTA0NDY0MloXDTI3MDEwNjA0NDY0MlowDjEMMAoG
A1UEAwwDdHdvMCowBQYDK2VwAyEAXGnc4PuMBwPgzcih8eT8OcCrQFj
//H9MjJ7gfQbBeDWjLzAtMAwGA1UdEwQFMAMBAf8wHQYDVR0OBBYEFJn0kCj0qSO
K+ZPMNIM3o8werqDqMAUGAytlcANBABo7aoNNF8MoGPAJQO+IyFs5AjftvGiNhgq
M5X02F00DZl80oIIQtjq6tHUlnLPd6WIsZTCknYS80/xn4w+I2gU=
-----END CERTIFICATE-----
";

    /// Returns 1 or 2 for each certificate that is read.
    fn found(file: impl AsRef<[u8]>) -> Result<Vec<u8>, PemError> {
        let one = CertificateDer::from_pem_slice(ONE.as_bytes()).unwrap();
        let number = |certificate| if certificate == one { 1 } else { 2 };
        Ok(certificates(file.as_ref())?.into_iter().map(number).collect())
    }

    #[test]
    fn line_breaks_can_have_any_form_or_be_missing() {
        for line_break in ["\n", "\r\n", "\r", "\\n", "\\r\\n", " ", "", "\n  ", " \t\n\n"] {
            let text = format!("{ONE}{TWO}").replace('\n', line_break);
            assert_eq!(found(&text), Ok(vec![1, 2]), "{line_break:?}");
        }
        assert_eq!(found(format!("{}{TWO}", ONE.trim_end())), Ok(vec![1, 2]));
        assert_eq!(found(format!("{:?}", [ONE, TWO]).replace('/', "\\/")), Ok(vec![1, 2]));
    }

    #[test]
    fn a_file_can_have_byte_order_marks_and_comments_in_any_encoding() {
        let marked = format!("\u{feff}{ONE}\u{feff}{TWO}");
        assert_eq!(found(&marked), Ok(vec![1, 2]));
        for encode in [u16::to_le_bytes, u16::to_be_bytes] {
            assert_eq!(found(Vec::from_iter(marked.encode_utf16().flat_map(encode))), Ok(vec![1, 2]));
        }
        assert_eq!(found([b"# caf\xe9\n", ONE.as_bytes()].concat()), Ok(vec![1]));
    }

    #[test]
    fn a_line_of_base64_that_starts_with_two_slashes_is_no_comment() {
        assert!(TWO.contains("\n//"));
        assert_eq!(found(TWO), Ok(vec![2]));
    }

    #[test]
    fn text_between_sections_is_ignored() {
        for comment in [
            "subject=CN = BACK-END CA",
            "subject=CN = BACK-END CERTIFICATE AUTHORITY",
            "    friendlyName: FRONT-BEGIN KEY",
            "issuer=O = A--END KEY",
            "CN=WEEK\u{2013}END CERTIFICATE",
            "BEGIN OF LIST",
            "-END OF LIST",
            "-----END OF LIST-----",
            "--------------------",
            "----- ROOT CERTIFICATE-----",
            "# -----END CERTIFICATE-----",
            "# begins with -----BEGIN CERTIFICATE-----",
            "-----BEGIN X509 CRL-----\nAAAA\n-----END X509 CRL-----",
        ] {
            let text = format!("{comment}\n{ONE}{comment}\n{TWO}{comment}");
            assert_eq!(found(&text), Ok(vec![1, 2]), "{text}");
        }
    }

    #[test]
    fn a_commented_out_section_is_ignored() {
        let commented = |mark: &str| ONE.lines().map(|line| format!("{mark}{line}\n")).collect::<String>();
        for old in [
            commented("#"),
            commented("# "),
            commented("  #"),
            commented(";"),
            commented("// "),
            commented("#").replace('\n', "\r\n"),
            format!("# {ONE}"),
            format!("# old: {ONE}"),
            format!("# {}\n", ONE.replace('\n', " ")),
            ONE.replace("-----BEGIN", "#-----BEGIN").replace("-----END", "#-----END"),
        ] {
            for text in [format!("{old}{TWO}"), format!("{TWO}{old}"), format!("{TWO}{old}{TWO}")] {
                let expected = vec![2; text.matches(BEGIN).count() - 1];
                assert_eq!(found(&text), Ok(expected), "{text}");
            }
            assert_eq!(found(&old), Err(PemError::Certificates), "{old}");
            let escaped = format!("{old}{TWO}").replace("\r\n", "\n").replace('\n', "\\n");
            assert_eq!(found(&escaped), Ok(vec![2]), "{escaped}");
        }
    }

    #[test]
    fn a_file_with_a_section_that_cannot_be_used_is_rejected_as_a_whole() {
        let second_line = ONE.lines().nth(2).unwrap();
        for damaged in [
            ONE.replace("-----BEGIN", "----BEGIN"),
            ONE.replace("-----BEGIN", "  -BEGIN"),
            ONE.replace("-----BEGIN", "ours: \u{2014}\u{2014}-BEGIN"),
            ONE.replace("-----", "\u{2014}\u{2014}-"),
            ONE.replace("-----BEGIN CERTIFICATE-----", ""),
            ONE.replace("-----BEGIN CERTIFICATE-----", "").replace('\n', " "),
            ONE.replace("-----END", "#-----END"),
            ONE.replace("-----END CERTIFICATE-----", ""),
            ONE.replace(second_line, ""),
            ONE.replace("CERTIFICATE", "TRUSTED CERTIFICATE"),
            ONE.replace("CERTIFICATE", "PKCS7"),
        ] {
            for text in [format!("{damaged}{TWO}"), format!("{TWO}{damaged}"), format!("# {ONE}{damaged}{TWO}")] {
                assert_eq!(found(&text), Err(PemError::Certificates), "{text}");
            }
        }
    }
}
