//! Turns a section `oauth2` into a source of tokens.

use super::{
    Unusable, at_most_one, client,
    file::{OAuth2, given, path},
    invalid, lack, proxy, refused,
};
use crate::{
    HttpUrl,
    http::HeaderValue,
    oauth2::{Spec, Tokens},
};

/// Reads the files. Does not call the server.
pub(super) fn prepare(written: &OAuth2) -> Result<Tokens, Unusable> {
    let required = |option, value| given(value).ok_or_else(|| refused(option, "it must be set"));
    let client_id = required("oauth2.client_id", written.client_id.as_ref())?;
    let token_url = required("oauth2.token_url", written.token_url.as_ref().map(|it| &it.0))?;
    let secret = given(written.client_secret.as_ref().map(|secret| &secret.0));
    let file = path(written.client_secret_file.as_ref());
    at_most_one(&[("client_secret", secret.is_some()), ("client_secret_file", file.is_some())])?;
    if given(written.grant_type.as_ref()).is_some_and(|it| it != "client_credentials") {
        return Err(invalid("grant_type", "only client_credentials is supported"));
    }
    lack(&[("client_secret_ref", given(written.client_secret_ref.as_ref()).is_some())])?;
    let proxy = proxy::Options {
        url: written.proxy_url.as_ref(),
        connect_header: &written.proxy_connect_header,
        from_environment: written.proxy_from_environment,
        no_proxy: written.no_proxy.as_ref(),
        resolves: false,
    };
    let secret = file.is_none().then(|| secret.unwrap_or_default().parse::<HeaderValue>());
    let parameters = written.endpoint_params.iter().map(|(name, it)| (name.clone(), it.0.clone()));
    let spec = Spec {
        token_url: token_url.parse::<HttpUrl>().map_err(|error| invalid("token_url", error))?,
        client_id: client_id.to_owned(),
        client_secret: secret.transpose().map_err(|error| invalid("client_secret", error))?,
        client_secret_file: file,
        scopes: written.scopes.clone(),
        endpoint_params: parameters.collect(),
        tls: None,
        proxy: proxy.prepare()?,
    };
    let tls = client::prepare(&written.tls_config)?;
    Ok(Tokens::with_tls(&spec, tls)?)
}
