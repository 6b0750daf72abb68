//! Rewrites a head that breaks RFC 9112 in ways that curl or Go accept, so that it can be parsed.

/// The head with regular line endings, an HTTP/1 version, folded lines joined, and spaces for control
/// characters (RFC 9110, 5.5). At most twice as long.
pub(super) fn repair(head: &[u8]) -> Vec<u8> {
    let mut lines = head.split(|byte| *byte == b'\n');
    let status = lines.next().unwrap_or_default();
    let (version, rest) =
        status.split_at(status.iter().position(u8::is_ascii_whitespace).unwrap_or(status.len()));
    let mut repaired = Vec::with_capacity(head.len() + 16);
    repaired.extend_from_slice(match version {
        b"HTTP/2" | b"HTTP/3" | [b'H', b'T', b'T', b'P', b'/', b'2' | b'3', b'.', b'0'] => {
            b"HTTP/1.1"
        }
        [b'H', b'T', b'T', b'P', b'/', b'1', b'.', b'2'..=b'9'] => b"HTTP/1.1",
        other => other,
    });
    repaired.push(b' ');
    append(&mut repaired, rest);
    for (index, line) in lines.enumerate() {
        let is_folded = index > 0 && matches!(line, [b' ' | b'\t', ..]);
        let start = repaired.len();
        repaired.extend_from_slice(if is_folded { b" " } else { b"\r\n" });
        if !append(&mut repaired, line) {
            repaired.truncate(start);
        }
    }
    repaired.extend_from_slice(b"\r\n\r\n");
    repaired
}

/// Appends a line without the spaces around it; returns whether anything is left of it.
fn append(repaired: &mut Vec<u8>, line: &[u8]) -> bool {
    let harmless = |byte: &u8| if byte.is_ascii_control() && *byte != b'\t' { b' ' } else { *byte };
    let line: Vec<u8> = line.iter().map(harmless).collect();
    repaired.extend_from_slice(line.trim_ascii());
    !line.trim_ascii().is_empty()
}
