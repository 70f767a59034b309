//! Limits the requests and streams that outside callers may have open, so that no caller can take all of a node's
//! connections. A *guest* is a request with a chat page's token (a *pass*), a link or a tenant-bound token, or one that
//! needs no token. `Places` counts the listener's connection slots.
//!
//! Two things are counted on each node. The listener counts the connections of all [guests](crate::server::places)
//! together, and reserves some connections for everybody else. The API counts the streams of each [`Owner`], so that no
//! guest crowds out the other guests either. A request that waits for a run counts as a stream.

use std::convert::Infallible;
use std::sync::Arc;

use axum::body::{Body, HttpBody as _};
use axum::extract::{FromRequestParts, MatchedPath};
use axum::http::Extensions;
use axum::http::request::Parts;
use axum::response::Response;
use crane_api_types::{BASE, ErrorType};
use crane_core::event::Labels;
use crane_core::tenant;
use http_body_util::BodyExt as _;

use super::auth::OnBehalfOf;
use super::streams::{OpenStreams, Owner, Slot};
use crate::api::http::error::ApiError;
use crate::api::http::query;
use crate::api::routes::mcp;
use crate::api::state::Api;
use crate::server::ClientWatch;
use crate::server::places::{Guest, Places};

/// The permits that a bound caller's request holds: one for the node's connections, and one for its tenant's streams.
pub(in crate::api) type Counted = (Option<Guest>, Option<Slot>);

/// An extractor with which a handler reserves capacity (*room*) for a stream.
#[derive(Debug)]
pub(in crate::api) struct Room {
    open: OpenStreams,
    places: Arc<Places>,
}

impl FromRequestParts<Api> for Room {
    type Rejection = Infallible;

    async fn from_request_parts(parts: &mut Parts, api: &Api) -> Result<Self, Infallible> {
        Ok(Self::of(&parts.extensions, api))
    }
}

impl Room {
    pub(in crate::api) fn of(request: &Extensions, api: &Api) -> Self {
        // A program that embeds the routes may have a listener of its own.
        let unwatched = || Arc::new(Places::new(api.config.max_connections));
        let client = request.get::<ClientWatch>();
        Self {
            open: api.open_streams().clone(),
            places: client.map_or_else(unwatched, ClientWatch::places),
        }
    }

    /// Counts one stream against each of these owners, until the `Slot` is dropped.
    ///
    /// # Errors
    /// `too_many_requests` if one of them has its limit, or all guests together have theirs.
    pub(in crate::api) fn take(&self, owners: Vec<Owner>) -> Result<Slot, ApiError> {
        let slot = self.open.take(owners, self.places.for_streams())?;
        let has_room = self.places.have_room_for_stream();
        has_room.then_some(slot).ok_or_else(crowded)
    }
}

/// The tenant against which the streams of a pass or a run with these labels are counted, if a bound caller created it.
/// Such a caller could otherwise get any number of streams by creating new passes and links.
pub(in crate::api) fn bound_tenant(api: &Api, labels: &Labels) -> Option<Owner> {
    let name = labels.get(api.node.runtime().tenant_label()?)?;
    tenant::is_bound(labels).then(|| Owner::Tenant(name.clone()))
}

/// Marks a request as the installation's own, and not a guest's, so that its connection is not closed to make room.
pub(in crate::api) fn note_own(request: &Extensions) {
    if let Some(client) = request.get::<ClientWatch>() {
        client.note_own();
    }
}

/// Counts a request as a guest of the listener; `None` if the request did not come through Crane's listener.
///
/// # Errors
/// `too_many_requests` if the only free connections are those that are reserved for other callers than guests.
pub(in crate::api) fn admit_guest(request: &Extensions) -> Result<Option<Guest>, ApiError> {
    let client = request.get::<ClientWatch>();
    let guest = client.map(|client| client.admit_guest().ok_or_else(crowded));
    guest.transpose()
}

/// Counts a request of a caller that is bound to this tenant. Only streams count for the tenant, so it can always cancel.
///
/// # Errors
/// As [`admit_guest`] and [`Room::take`].
pub(in crate::api) fn admit_bound(
    api: &Api,
    tenant: &str,
    request: &Parts,
) -> Result<Counted, ApiError> {
    let guest = admit_guest(&request.extensions)?;
    let take = || Room::of(&request.extensions, api).take(vec![Owner::Tenant(tenant.to_owned())]);
    Ok((guest, is_lasting(request).then(take).transpose()?))
}

fn crowded() -> ApiError {
    let detail = "this node has no connection left for chats, links and customers; try again later, or ask an \
                  operator to raise api.max_connections";
    ApiError::new(ErrorType::TooManyRequests, detail)
}

/// Whether a request of the API follows events or waits for a run.
fn is_lasting(request: &Parts) -> bool {
    // The MCP request that caused this internal request is already counted.
    if request.extensions.get::<OnBehalfOf>().is_some() {
        return false;
    }
    let route = request.extensions.get::<MatchedPath>();
    let route = route.map_or("", MatchedPath::as_str);
    let waits = || matches!(query::values(request.uri.query(), ["wait"]), Ok([Some(_)]));
    let route_of_api = route.strip_prefix(BASE);
    route == mcp::ROUTE
        || matches!(route_of_api, Some("/runs/events" | "/runs/{id}/events"))
        || waits()
}

/// Keeps `counted` alive until a streamed response has ended. A response of known length releases it at once: the
/// listener treats that response as finished, and closes its connection if the client is slow.
pub(in crate::api) fn hold(response: Response, counted: impl Send + 'static) -> Response {
    if response.body().size_hint().exact().is_some() {
        return response;
    }
    response.map(|body| {
        Body::new(body.map_frame(move |frame| {
            let _held = &counted;
            frame
        }))
    })
}
