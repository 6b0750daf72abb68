//! Records as the exporter's DNS library prints them, which is what a module's expressions are for.

use std::net::{Ipv4Addr, Ipv6Addr};

use data_encoding::{BASE32HEX_NOPAD, BASE64, HEXLOWER, HEXUPPER};
use hickory_proto::{
    rr::{Name, RData, Record, RecordType},
    serialize::binary::{BinDecodable, BinDecoder, BinEncodable as _},
};

use self::Field::{
    Base32, Base64, Byte, Domain, Hex, Location, Long, Parameters, Quoted, Rest, Salt, Short,
    Strings, Time, Type, Types, UpperHex, Word,
};
use crate::dns::quoted;

/// A part of a record's data. Those from `Strings` on reach to its end.
#[derive(Debug, Clone, Copy)]
enum Field {
    Byte,
    Short,
    Long,
    Domain,
    Type,
    Time,
    /// A string after its length, like the next three.
    Quoted,
    Word,
    Salt,
    Base32,
    Location,
    Strings,
    /// One string, without a length.
    Rest,
    Hex,
    UpperHex,
    Base64,
    Types,
    Parameters,
}

const DIGEST: &[Field] = &[Short, Byte, Byte, UpperHex];
const KEY: &[Field] = &[Short, Byte, Byte, Base64];
const SIGNATURE: &[Field] = &[Type, Byte, Byte, Long, Time, Time, Short, Domain, Base64];

/// The number, name and fields of the types that have some.
const TYPES: &[(u16, &str, &[Field])] = &[
    (2, "NS", &[Domain]),
    (5, "CNAME", &[Domain]),
    (6, "SOA", &[Domain, Domain, Long, Long, Long, Long, Long]),
    (12, "PTR", &[Domain]),
    (13, "HINFO", &[Quoted, Quoted]),
    (15, "MX", &[Short, Domain]),
    (16, "TXT", &[Strings]),
    (17, "RP", &[Domain, Domain]),
    (18, "AFSDB", &[Short, Domain]),
    (24, "SIG", SIGNATURE),
    (25, "KEY", KEY),
    (29, "LOC", &[Location]),
    (33, "SRV", &[Short, Short, Short, Domain]),
    (35, "NAPTR", &[Short, Short, Quoted, Quoted, Quoted, Domain]),
    (36, "KX", &[Short, Domain]),
    (39, "DNAME", &[Domain]),
    (43, "DS", DIGEST),
    (44, "SSHFP", &[Byte, Byte, UpperHex]),
    (46, "RRSIG", SIGNATURE),
    (47, "NSEC", &[Domain, Types]),
    (48, "DNSKEY", KEY),
    (49, "DHCID", &[Base64]),
    (50, "NSEC3", &[Byte, Byte, Short, Salt, Base32, Types]),
    (51, "NSEC3PARAM", &[Byte, Byte, Short, Salt]),
    (52, "TLSA", &[Byte, Byte, Byte, Hex]),
    (53, "SMIMEA", &[Byte, Byte, Byte, Hex]),
    (59, "CDS", DIGEST),
    (60, "CDNSKEY", KEY),
    (61, "OPENPGPKEY", &[Base64]),
    (62, "CSYNC", &[Long, Short, Types]),
    (63, "ZONEMD", &[Long, Byte, Byte, Hex]),
    (64, "SVCB", &[Short, Domain, Parameters]),
    (65, "HTTPS", &[Short, Domain, Parameters]),
    (99, "SPF", &[Strings]),
    (256, "URI", &[Short, Short, Rest]),
    (257, "CAA", &[Byte, Word, Rest]),
    (32768, "TA", DIGEST),
    (32769, "DLV", DIGEST),
];

/// The other types that the exporter has names for, most of them obsolete.
const OTHERS: &str = "A=1 MD=3 MF=4 MB=7 MG=8 MR=9 NULL=10 MINFO=14 X25=19 ISDN=20 RT=21 \
    NSAP-PTR=23 PX=26 GPOS=27 AAAA=28 NXT=30 EID=31 NIMLOC=32 ATMA=34 CERT=37 OPT=41 APL=42 \
    IPSECKEY=45 HIP=55 NINFO=56 RKEY=57 TALINK=58 UINFO=100 UID=101 GID=102 UNSPEC=103 NID=104 \
    L32=105 L64=106 LP=107 EUI48=108 EUI64=109 NXNAME=128 TKEY=249 TSIG=250 IXFR=251 AXFR=252 \
    MAILB=253 MAILA=254 ANY=255 AVC=258 AMTRELAY=260 RESINFO=261";

/// The keys of SVCB's parameters, by their numbers.
const PARAMETERS: &str = "mandatory alpn no-default-alpn port ipv4hint ech ipv6hint dohpath ohttp";

fn names() -> impl Iterator<Item = (u16, &'static str)> {
    let others = OTHERS.split(' ').filter_map(|pair| {
        let (name, number) = pair.split_once('=')?;
        Some((number.parse().ok()?, name))
    });
    TYPES.iter().map(|(number, name, _)| (*number, *name)).chain(others)
}

/// The type with a name such as `AAAA`.
pub(super) fn type_named(name: &str) -> Option<RecordType> {
    names().find(|(_, known)| known.eq_ignore_ascii_case(name)).map(|(number, _)| number.into())
}

fn type_name(number: u16) -> String {
    let known = names().find(|(known, _)| *known == number);
    known.map_or_else(|| format!("TYPE{number}"), |(_, name)| name.to_owned())
}

/// A record as in a zone file, with tabs. Data of other types than those above is as in RFC 3597.
pub(super) fn line(record: &Record) -> String {
    let number = u16::from(record.record_type());
    let class = if names().any(|(known, _)| known == number) {
        record.dns_class.to_string()
    } else {
        format!("CLASS{}", u16::from(record.dns_class))
    };
    let data = if matches!(record.data, RData::A(_) | RData::AAAA(_) | RData::CERT(_)) {
        record.data.to_string()
    } else {
        let bytes = record.data.to_bytes().unwrap_or_default();
        let generic = || format!("\\# {} {}", bytes.len(), HEXLOWER.encode(&bytes));
        fields(number, &bytes).unwrap_or_else(generic)
    };
    format!("{}\t{}\t{class}\t{}\t{data}", domain(&record.name), record.ttl, type_name(number))
}

fn fields(number: u16, bytes: &[u8]) -> Option<String> {
    let (_, _, fields) = TYPES.iter().find(|(known, ..)| *known == number)?;
    let (data, mut words) = (&mut BinDecoder::new(bytes), Vec::new());
    for field in *fields {
        words.extend(field.read(data)?);
    }
    Some(words.join(" "))
}

impl Field {
    fn read(self, data: &mut BinDecoder<'_>) -> Option<Vec<String>> {
        let word = match self {
            Byte => take(data, 1)?[0].to_string(),
            Short => u16::read(data).ok()?.to_string(),
            Long => u32::read(data).ok()?.to_string(),
            Domain => domain(&Name::read(data).ok()?),
            Type => type_name(u16::read(data).ok()?),
            Time => {
                let time = jiff::Timestamp::from_second(u32::read(data).ok()?.into()).ok()?;
                time.strftime("%Y%m%d%H%M%S").to_string()
            }
            Quoted => quoted(string(data)?),
            Word => unquoted(string(data)?),
            Salt => match string(data)? {
                [] => "-".to_owned(),
                salt => HEXUPPER.encode(salt),
            },
            Base32 => BASE32HEX_NOPAD.encode(string(data)?),
            Location => location(data)?,
            Rest => quoted(rest(data)?),
            Hex => HEXLOWER.encode(rest(data)?),
            UpperHex => HEXUPPER.encode(rest(data)?),
            Base64 => BASE64.encode(rest(data)?),
            Strings => return each(data, |data| string(data).map(quoted)),
            Types => return each(data, window).map(|windows| windows.concat()),
            Parameters => return each(data, parameter),
        };
        Some(vec![word])
    }
}

fn take<'a>(data: &mut BinDecoder<'a>, length: usize) -> Option<&'a [u8]> {
    Some(data.read_slice(length).ok()?.unverified())
}

fn string<'a>(data: &mut BinDecoder<'a>) -> Option<&'a [u8]> {
    let length = take(data, 1)?[0];
    take(data, length.into())
}

fn rest<'a>(data: &mut BinDecoder<'a>) -> Option<&'a [u8]> {
    take(data, data.len())
}

/// Reads items until the data ends.
fn each<T>(
    data: &mut BinDecoder<'_>,
    read: impl Fn(&mut BinDecoder<'_>) -> Option<T>,
) -> Option<Vec<T>> {
    std::iter::from_fn(|| (!data.is_empty()).then(|| read(data))).collect()
}

fn unquoted(bytes: &[u8]) -> String {
    let text = quoted(bytes);
    text[1..text.len() - 1].to_owned()
}

fn domain(name: &Name) -> String {
    let mut text = String::new();
    for label in name {
        for character in unquoted(label).chars() {
            text.extend(". '@;()".contains(character).then_some('\\'));
            text.push(character);
        }
        text.push('.');
    }
    if text.is_empty() { ".".to_owned() } else { text }
}

/// The types in one block of a bit map (RFC 4034, 4.1.2).
fn window(data: &mut BinDecoder<'_>) -> Option<Vec<String>> {
    let (high, bits) = (take(data, 1)?[0], string(data)?);
    let is_set = |low: &u8| {
        bits.get(usize::from(low / 8)).is_some_and(|byte| byte & (0x80 >> (low % 8)) != 0)
    };
    let numbers = (0..=u8::MAX).filter(is_set).map(|low| u16::from_be_bytes([high, low]));
    Some(numbers.map(type_name).collect())
}

/// A parameter of SVCB (RFC 9460, 2.2).
fn parameter(data: &mut BinDecoder<'_>) -> Option<String> {
    let name = |key: u16| {
        PARAMETERS.split(' ').nth(key.into()).map_or_else(|| format!("key{key}"), str::to_owned)
    };
    let (key, length) = (u16::read(data).ok()?, u16::read(data).ok()?);
    let value = &mut BinDecoder::new(take(data, length.into())?);
    let items = each(value, |value| match key {
        0 => u16::read(value).ok().map(name),
        1 => string(value).map(unquoted),
        3 => Some(u16::read(value).ok()?.to_string()),
        4 => Some(Ipv4Addr::from(<[u8; 4]>::try_from(take(value, 4)?).ok()?).to_string()),
        5 => Some(BASE64.encode(rest(value)?)),
        6 => Some(Ipv6Addr::from(<[u8; 16]>::try_from(take(value, 16)?).ok()?).to_string()),
        _ => rest(value).map(unquoted),
    })?;
    Some(format!("{}=\"{}\"", name(key), items.join(",")))
}

/// A place on earth (RFC 1876).
fn location(data: &mut BinDecoder<'_>) -> Option<String> {
    let sizes = take(data, 4)?[1..].iter().map(|size| match (size >> 4, size & 15) {
        (digit, 0) => format!("0.0{digit}m"),
        (digit, 1) => format!("0.{digit}0m"),
        (digit, power) => format!("{digit}{}m", "0".repeat(usize::from(power) - 2)),
    });
    let mut words = Vec::new();
    for [above, below] in [["N", "S"], ["E", "W"]] {
        let angle = u32::read(data).ok()?;
        let (millis, side) = (angle.abs_diff(1 << 31), if angle > 1 << 31 { above } else { below });
        let (degrees, minutes) = (millis / 3_600_000, millis / 60_000 % 60);
        let seconds = f64::from(millis % 60_000) / 1000.0;
        words.push(format!("{degrees:02} {minutes:02} {seconds:.3} {side}"));
    }
    let height = u32::read(data).ok()?;
    let digits = if height.is_multiple_of(100) { 0 } else { 2 };
    words.push(format!("{:.digits$}m", f64::from(height) / 100.0 - 100_000.0));
    words.extend(sizes);
    Some(words.join(" "))
}
