//! Reads a list from its files, its URL or etcd.

use std::{fs, io::Read as _, os::unix::fs::MetadataExt as _, path::Path, time::Duration};

use http::{HeaderMap, HeaderName, HeaderValue, header};
use tokio::task::spawn_blocking;

use rollcall_model::clock::{self, Timestamp};
use rollcall_outbound::{Outbound, http::Client};

use super::{
    Contents, List, Origin, RECOVERED,
    etcd::Registered,
    format::{self, Group},
};

/// Maximum size of a file.
const MAX_FILE: u64 = 64 << 20;

/// An empty file is one that is being rewritten, until it has been empty for so long.
const REWRITE: Duration = Duration::from_secs(10);

#[derive(Debug)]
pub(super) enum Reader {
    Files(Vec<String>),
    Url(Box<Client>, Duration),
    Etcd(Box<Registered>),
}

impl Reader {
    pub(super) fn new(list: &List, outbound: &Outbound) -> Self {
        match &list.origin {
            Origin::Files(patterns) => Self::Files(patterns.clone()),
            Origin::Url(to) => Self::Url(Client::new(*to.clone(), outbound).into(), list.refresh),
            Origin::Etcd(prefix) => {
                let template = list.template.clone();
                Self::Etcd(Registered::new(*prefix.clone(), template, &outbound.proxies).into())
            }
        }
    }

    /// Waits until the list is known to have changed; for ever if it is not watched. Cancel-safe.
    pub(super) async fn changed(&mut self) {
        match self {
            Self::Etcd(registered) => registered.update().await,
            Self::Files(_) | Self::Url(..) => std::future::pending().await,
        }
    }

    /// The present contents and the first problem. What cannot be read is taken from `last`.
    pub(super) async fn read(&mut self, last: &Contents) -> (Contents, Option<String>) {
        let parts = match self {
            Self::Etcd(registered) => return registered.read(last).await,
            Self::Url(client, refresh) => vec![(String::new(), fetch(client, *refresh).await)],
            Self::Files(patterns) => {
                let patterns = patterns.clone();
                match spawn_blocking(move || read_files(&patterns)).await {
                    Ok(Ok(parts)) => parts,
                    Ok(Err(problem)) => return (last.clone(), Some(problem)),
                    Err(error) => return (last.clone(), Some(error.to_string())),
                }
            }
        };
        let (mut contents, mut first) = (Contents::new(), None);
        for (name, part) in parts {
            let groups = part.map_err(|problem| _ = first.get_or_insert(problem)).ok();
            if let Some(groups) = groups.or_else(|| last.get(&name).cloned()) {
                contents.insert(name, groups);
            } else if !contents.contains_key(RECOVERED)
                && let Some(recovered) = last.get(RECOVERED)
            {
                contents.insert(RECOVERED.to_owned(), recovered.clone());
            }
        }
        (contents, first)
    }
}

/// The groups in a file or response, or why there are none.
type Part = Result<Vec<Group>, String>;

async fn fetch(client: &Client, refresh: Duration) -> Part {
    let interval = HeaderName::from_static("x-prometheus-refresh-interval-seconds");
    let headers = HeaderMap::from_iter([
        (header::ACCEPT, HeaderValue::from_static("application/json")),
        (interval, refresh.as_secs().into()),
    ]);
    let body = client.get_following(&headers).await;
    let body = body.map_err(|error| format!("{}: {error}", client.name()))?;
    format::json(&body).map_err(|problem| format!("{}: {problem}", client.name()))
}

/// A file that a wildcard no longer matches is gone, with its targets. A file that is named in full
/// and missing is a failure, and so is a missing folder: its volume may not be mounted.
fn read_files(patterns: &[String]) -> Result<Vec<(String, Part)>, String> {
    let options = glob::MatchOptions { require_literal_leading_dot: true, ..Default::default() };
    let mut parts = Vec::new();
    for pattern in patterns {
        if glob::Pattern::escape(pattern) == *pattern {
            parts.push((pattern.clone(), read_file(Path::new(pattern))));
            continue;
        }
        let is_plain =
            |folder: &&str| !folder.is_empty() && glob::Pattern::escape(folder) == *folder;
        if let Some(folder) = Path::new(pattern).ancestors().filter_map(Path::to_str).find(is_plain)
        {
            fs::metadata(folder).map_err(|error| format!("{folder}: {error}"))?;
        }
        for path in glob::glob_with(pattern, options).map_err(|error| error.to_string())? {
            let path = path.map_err(|error| error.to_string())?;
            parts.push((path.display().to_string(), read_file(&path)));
        }
    }
    Ok(parts)
}

fn read_file(path: &Path) -> Part {
    let mut text = String::new();
    let read =
        fs::File::open(path).and_then(|file| file.take(MAX_FILE + 1).read_to_string(&mut text));
    let text = text.trim_start_matches('\u{feff}');
    let is_json = path.extension().is_some_and(|it| it.eq_ignore_ascii_case("json"));
    let groups = match read {
        Err(error) => Err(error.to_string()),
        Ok(size) if size as u64 > MAX_FILE => Err(format!("larger than {} MiB", MAX_FILE >> 20)),
        Ok(_) if text.trim().is_empty() && (is_json || is_recent(path)) => {
            Err("it is empty; a list without targets is `[]`".into())
        }
        Ok(_) if is_json => format::json(text.as_bytes()),
        Ok(_) => format::yaml(text),
    };
    groups.map_err(|problem| format!("{}: {problem}", path.display()))
}

fn is_recent(path: &Path) -> bool {
    let written = fs::metadata(path).ok().map(|it| Timestamp::from_seconds(it.mtime()));
    written.is_none_or(|written| clock::now().since(written) < REWRITE)
}
