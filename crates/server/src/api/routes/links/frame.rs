//! The layout, styles and security headers that all pages of answer links share.

use axum::http::{HeaderName, HeaderValue, StatusCode, header};
use axum::response::Response;

use super::html::Html;

const STYLES: &str = include_str!("page.css");

/// The state of the question, shown in a few words above the heading.
#[derive(Clone, Copy, Debug)]
pub(super) enum Standing {
    Open(&'static str),
    Good(&'static str),
    Bad(&'static str),
    Idle(&'static str),
}

impl Standing {
    fn write(self, html: &mut Html) {
        let (class, sign, words) = match self {
            Self::Open(words) => ("state", "?", words),
            Self::Good(words) => ("state good", "\u{2713}", words),
            Self::Bad(words) => ("state bad", "\u{d7}", words),
            Self::Idle(words) => ("state idle", "\u{2013}", words),
        };
        html.element("p", &[("class", class)], |html| {
            html.element("span", &[("aria-hidden", "true")], |html| html.text(sign));
            html.text(words);
        });
    }
}

/// A random text that no other page has.
pub(super) fn nonce() -> String {
    let mut random = [0; 32];
    if let Err(error) = getrandom::fill(&mut random) {
        tracing::warn!(%error, "no random numbers from the system");
    }
    blake3::Hash::from_bytes(random).to_hex().to_string()
}

/// A page with a heading and what `content` adds below it.
pub(super) fn page(
    status: StatusCode,
    standing: Standing,
    title: &str,
    content: impl FnOnce(&mut Html),
) -> Response {
    let nonce = nonce();
    let text = Html::document(|html| {
        html.element("head", &[], |html| {
            html.void("meta", &[("charset", "utf-8")]);
            let viewport = "width=device-width, initial-scale=1";
            html.void("meta", &[("name", "viewport"), ("content", viewport)]);
            html.line("title", title);
            // Without an icon, browsers ask the node for one.
            html.void("link", &[("rel", "icon"), ("href", "data:,")]);
            html.style(&nonce, STYLES);
        });
        html.element("body", &[], |html| {
            html.element("main", &[], |html| {
                standing.write(html);
                html.line("h1", title);
                content(html);
            });
        });
    });
    let mut response = Response::new(text.into());
    *response.status_mut() = status;
    let policy = format!(
        "default-src 'none'; style-src 'nonce-{nonce}'; img-src 'self' data:; form-action 'self'; \
         base-uri 'none'; frame-ancestors 'none'"
    );
    let headers = response.headers_mut();
    if let Ok(policy) = HeaderValue::from_maybe_shared(bytes::Bytes::from(policy)) {
        headers.insert(header::CONTENT_SECURITY_POLICY, policy);
    }
    let html = HeaderValue::from_static("text/html; charset=utf-8");
    headers.insert(header::CONTENT_TYPE, html);
    protect(response)
}

/// Adds the headers that keep a link secret: nobody caches the response, and other sites do not learn its address.
pub(super) fn protect(mut response: Response) -> Response {
    const HEADERS: [(HeaderName, &str); 4] = [
        (header::CACHE_CONTROL, "no-store"),
        // The page's own form needs the referrer: without one, browsers send no origin either.
        (header::REFERRER_POLICY, "same-origin"),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (HeaderName::from_static("x-robots-tag"), "noindex"),
    ];
    for (name, value) in HEADERS {
        let headers = response.headers_mut();
        headers.insert(name, HeaderValue::from_static(value));
    }
    response
}
