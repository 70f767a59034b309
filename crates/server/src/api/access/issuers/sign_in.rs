//! The node's part of the console's sign-in: the code flow with PKCE.
//!
//! The page sends the person to the provider and gets a code. The node exchanges that for the ID token, so the page
//! needs neither the client's secret nor the provider's consent to its origin.

use crane_api_types::{ErrorType, SignInCode, SignInProvider};
use futures_util::future::join_all;
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use reqwest::header::CONTENT_TYPE;
use reqwest::{Method, RequestBuilder};
use serde::Deserialize;
use url::form_urlencoded::Serializer;

use super::claims::Claims;
use super::http::{self, Discovery};
use super::provider::Provider;
use super::{Issuers, refuse};
use crate::api::http::error::ApiError;
use crate::token::issuer::Client;

/// The scopes beside `openid` that are asked for by default, as far as the provider has them.
const SCOPES: [&str; 3] = ["email", "profile", "groups"];
/// The characters that are percent-encoded in a client's id and secret. They are few, since some providers do not
/// decode them.
const RESERVED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~');

/// The answer of a token endpoint.
#[derive(Deserialize)]
struct Exchanged {
    id_token: Option<String>,
    error: Option<String>,
    error_description: Option<String>,
}

impl Issuers {
    /// The entries with a client for the console, each with its name and its provider.
    fn clients(&self) -> impl Iterator<Item = (&str, &Client, &Provider)> {
        self.providers.iter().flat_map(|provider| {
            provider.entries.iter().filter_map(move |entry| {
                let client = entry.client.as_ref().filter(|client| client.is_console)?;
                Some((entry.name.as_str(), client, &**provider))
            })
        })
    }

    /// Where people can sign in.
    pub(crate) async fn sign_in_providers(&self) -> Vec<SignInProvider> {
        self.start();
        let mut all = Vec::new();
        for (name, client, provider) in self.clients() {
            all.push(describe(name, client, provider));
        }
        join_all(all).await
    }

    /// Exchanges a code at the provider of the entry `name`, and returns the ID token.
    ///
    /// # Errors
    /// The errors of [`Self::verify`]. They are also used when the provider refuses the code or is down.
    pub(crate) async fn sign_in(&self, name: &str, code: &SignInCode) -> Result<String, ApiError> {
        let found = self.clients().find(|(own, ..)| *own == name);
        let (_, client, provider) = found.ok_or_else(|| {
            let detail =
                format!("api.issuers has no entry \"{name:.80}\" with a client_id for the console");
            ApiError::new(ErrorType::NotFound, detail)
        })?;
        let _permit = provider.sign_ins.try_acquire().map_err(|_| {
            let detail = "too many people are signing in at this moment; try again";
            ApiError::new(ErrorType::TooManyRequests, detail)
        })?;
        self.start();
        let published = provider.published().await?;
        let exchanged = Box::pin(exchange(provider, &published.discovery, client, code)).await;
        let exchanged = exchanged.map_err(|cause| {
            let detail = format!(
                "cannot complete the sign-in with {name}; try again, or look into the node's log"
            );
            ApiError::new(ErrorType::Unavailable, detail).because(cause)
        })?;
        let token = id_token(exchanged, client)?;
        let is_own = Claims::read(token.as_bytes()).is_some_and(|claims| {
            claims.text("nonce") == Some(code.nonce.as_str())
                && claims.issuer() == published.discovery.issuer
                && claims.texts("aud").any(|audience| audience == client.id)
        });
        if !is_own {
            return Err(refuse(
                "the ID token belongs to another sign-in: its nonce, issuer or audience differs; sign in again",
            ));
        }
        self.verify(token.as_bytes()).await?;
        Ok(token)
    }
}

async fn describe(name: &str, client: &Client, provider: &Provider) -> SignInProvider {
    let mut described = SignInProvider::new(name.to_owned(), client.id.clone());
    if let Ok(published) = provider.published().await {
        let discovery = &published.discovery;
        // The page navigates to this URL, so it must not be a script URL.
        let endpoint = discovery.authorization_endpoint.clone();
        described.authorization_endpoint =
            endpoint.filter(|url| provider.http.address(url).is_ok());
        described.issuer = Some(discovery.issuer.clone());
        described.scope = Some(match &client.scopes {
            Some(scopes) => scopes.join(" "),
            None => {
                let supported = discovery.scopes_supported.as_deref();
                let more = SCOPES.into_iter().filter(|scope| lists(supported, scope));
                Vec::from_iter(std::iter::once("openid").chain(more)).join(" ")
            }
        });
    }
    described
}

fn lists(list: Option<&[String]>, wanted: &str) -> bool {
    list.is_some_and(|list| list.iter().any(|member| member == wanted))
}

async fn exchange(
    provider: &Provider,
    discovery: &Discovery,
    client: &Client,
    code: &SignInCode,
) -> Result<Exchanged, String> {
    let endpoint = discovery.token_endpoint.as_deref();
    let endpoint = endpoint.ok_or("the provider names no token_endpoint")?;
    let url = provider.http.address(endpoint)?;
    let request = provider.http.request(Method::POST, &url, http::JSON)?;
    let failed = |problem: String| format!("POST {url}: {problem}");
    let response = http::send(with_form(request, discovery, client, code)).await;
    let response = response.map_err(failed)?;
    match response.status().as_u16() {
        200 | 400 | 401 | 403 => http::json(response).await.map_err(failed),
        status => Err(failed(format!("status {status}"))),
    }
}

fn with_form(
    mut request: RequestBuilder,
    discovery: &Discovery,
    client: &Client,
    code: &SignInCode,
) -> RequestBuilder {
    let mut form = Serializer::new(String::new());
    form.append_pair("grant_type", "authorization_code")
        .append_pair("code", &code.code)
        .append_pair("code_verifier", &code.code_verifier)
        .append_pair("redirect_uri", &code.redirect_uri);
    let methods = discovery.token_endpoint_auth_methods_supported.as_deref();
    let only_posts = lists(methods, "client_secret_post") && !lists(methods, "client_secret_basic");
    match client.secret.as_ref().map(|secret| secret.reveal()) {
        Some(secret) if !only_posts => {
            let encoded = |text: &str| utf8_percent_encode(text, RESERVED).to_string();
            request = request.basic_auth(encoded(&client.id), Some(encoded(secret)));
        }
        secret => {
            form.append_pair("client_id", &client.id)
                .extend_pairs(secret.map(|secret| ("client_secret", secret)));
        }
    }
    request
        .header(CONTENT_TYPE, "application/x-www-form-urlencoded")
        .body(form.finish())
}

/// The ID token from the provider's response, or the provider's reason for refusing it.
fn id_token(exchanged: Exchanged, client: &Client) -> Result<String, ApiError> {
    let Some(error) = exchanged.error else {
        let missing =
            || refuse("the provider has sent no ID token; allow this client the scope openid");
        return exchanged.id_token.ok_or_else(missing);
    };
    let advice = match error.as_str() {
        "invalid_client" | "unauthorized_client" => "check client_id and client_secret",
        _ => "sign in again",
    };
    let mut reason = match exchanged.error_description {
        Some(description) => format!("{error}: {description}"),
        None => error,
    };
    if let Some(secret) = &client.secret {
        reason = reason.replace(secret.reveal(), "***");
    }
    Err(refuse(format!(
        "the provider has refused the code ({reason:.300}); {advice}"
    )))
}
