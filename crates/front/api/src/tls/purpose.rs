//! Reads the purpose and the names of a certificate, which clients check and the verifier here does
//! not report.
//!
//! The verifier rejects a certificate that may sign others before it looks at the purpose, and many
//! certificates that people create for a single server are of that kind. So the two extensions are
//! parsed here, from certificates that the verifier has parsed successfully.

use rustls::pki_types::CertificateDer;

/// DER tags.
const SEQUENCE: u8 = 0x30;
const OID: u8 = 0x06;
const BOOLEAN: u8 = 0x01;
const OCTETS: u8 = 0x04;
/// The extensions of a certificate, `[3]`.
const EXTENSIONS: u8 = 0xa3;
/// A DNS name and an IP address among the alternative names, `[2]` and `[7]`.
const HOSTS: [u8; 2] = [0x82, 0x87];

/// 2.5.29.17, the subject alternative names.
const NAMES: &[u8] = &[0x55, 0x1d, 0x11];
/// 2.5.29.37, the extended key usage.
const PURPOSES: &[u8] = &[0x55, 0x1d, 0x25];
/// The purposes that include servers: 1.3.6.1.5.5.7.3.1, and any purpose, 2.5.29.37.0.
const SERVERS: [&[u8]; 2] =
    [&[0x2b, 0x06, 0x01, 0x05, 0x05, 0x07, 0x03, 0x01], &[0x55, 0x1d, 0x25, 0x00]];

/// Whether servers may use it. A certificate without a stated purpose is allowed.
pub(super) fn is_for_servers(certificate: &CertificateDer<'_>) -> bool {
    let Some(purposes) = extension(certificate, PURPOSES) else { return true };
    elements(purposes).any(|(tag, purpose)| tag == OID && SERVERS.contains(&purpose))
}

/// Whether it has an alternative name or address, which is the only place where clients look.
pub(super) fn has_names(certificate: &CertificateDer<'_>) -> bool {
    let names = extension(certificate, NAMES).unwrap_or_default();
    elements(names).any(|(tag, _)| HOSTS.contains(&tag))
}

/// The content of the list in an extension.
fn extension<'a>(certificate: &'a CertificateDer<'_>, wanted: &[u8]) -> Option<&'a [u8]> {
    let signed = find_content(certificate, SEQUENCE)?;
    let all = find_content(find_content(find_content(signed, SEQUENCE)?, EXTENSIONS)?, SEQUENCE)?;
    let one = elements(all).find(|(_, one)| find_content(one, OID) == Some(wanted))?.1;
    let mut parts = elements(one).skip(1).skip_while(|(tag, _)| *tag == BOOLEAN);
    let (_, value) = parts.next().filter(|(tag, _)| *tag == OCTETS)?;
    find_content(value, SEQUENCE)
}

/// The content of the first element with this tag.
fn find_content(of: &[u8], tag: u8) -> Option<&[u8]> {
    elements(of).find(|(found, _)| *found == tag).map(|(_, content)| content)
}

/// Tags and contents, up to the first malformed element.
fn elements(mut of: &[u8]) -> impl Iterator<Item = (u8, &[u8])> {
    std::iter::from_fn(move || {
        let (&[tag, first], rest) = of.split_first_chunk::<2>()?;
        // From 128 on, the lower bits say how many bytes the length takes.
        let (length, rest) = match first {
            0..=0x7f => (usize::from(first), rest),
            _ => {
                let (bytes, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
                let add =
                    |length: usize, byte: &u8| length.checked_mul(256)?.checked_add((*byte).into());
                (bytes.iter().try_fold(0, add)?, rest)
            }
        };
        let (content, rest) = rest.split_at_checked(length)?;
        of = rest;
        Some((tag, content))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_truncated_certificate_has_no_extensions() {
        let whole = super::super::certificate::tests::of(&["alpha.example"]).own().to_vec();
        assert!(has_names(&whole.clone().into()));
        for end in 0..whole.len() {
            assert!(!has_names(&whole[..end].to_vec().into()), "{end} bytes");
        }
        assert!(is_for_servers(&vec![0x30, 0x84, 0xff, 0xff, 0xff, 0xff].into()));
    }
}
