//! The two routes with which the console signs a person in. Neither needs a token.

use axum::Json;
use axum::extract::{Request, State};
use axum::http::{HeaderValue, StatusCode, header};
use axum::response::Response;
use crane_api_types::{SignInCode, SignInProvider, SignedIn};
use crane_core::limits;
use crane_core::plan::Finding;
use serde_json::{Map, Value};

use super::plans::Named;
use crate::api::http::answer;
use crate::api::http::body::{self, BodyLimit};
use crate::api::http::error::ApiError;
use crate::api::http::routing::{Routes, handlers};
use crate::api::state::Api;

pub(super) fn routes() -> Routes {
    Routes::default()
        .under_base(handlers!(get_providers))
        .under_base(handlers!(post_code))
}

/// Lists the identity providers with which people can sign in.
///
/// These are the entries of `api.issuers` that have a `client_id`.
#[utoipa::path(
    get, path = "/sign-in", tag = "operating", operation_id = "list_sign_in_providers",
    responses((status = OK, description = "The providers", body = Vec<SignInProvider>)),
)]
async fn get_providers(State(api): State<Api>) -> Json<Vec<SignInProvider>> {
    Json(api.issuers().sign_in_providers().await)
}

/// Completes a sign-in, and returns the token of the person.
///
/// The node exchanges the code at the provider, and checks the ID token as it does in any request.
#[utoipa::path(
    post, path = "/sign-in/{name}", tag = "operating", operation_id = "sign_in",
    params(("name" = String, Path, description = "The name of the provider")),
    request_body = SignInCode,
    responses(
        (status = OK, body = SignedIn, description = "The token"),
        (status = UNAUTHORIZED, body = crane_api_types::ApiError,
            description = "The provider has refused the code, or its token is not valid"),
        (status = FORBIDDEN, body = crane_api_types::ApiError,
            description = "The person has no role or no tenant here, or the request comes from another origin"),
        (status = TOO_MANY_REQUESTS, body = crane_api_types::ApiError, description = "Too many sign-ins are under way"),
    ),
)]
async fn post_code(
    State(api): State<Api>,
    Named(name): Named,
    request: Request,
) -> Result<Response, ApiError> {
    let limit = BodyLimit::fixed(limits::SIGN_IN_BYTES);
    let code: Map<_, _> = body::read_options(request, limit).await?;
    let code = serde_path_to_error::deserialize(Value::Object(code));
    let code: SignInCode = code.map_err(|error| {
        let (path, message) = (error.path().to_string(), error.inner().to_string());
        ApiError::invalid(&[Finding { path, message }])
    })?;
    let token = Box::pin(api.issuers().sign_in(&name, &code)).await?;
    let mut response = answer::json(StatusCode::OK, &SignedIn::new(token))?;
    let never = HeaderValue::from_static("no-store");
    response.headers_mut().insert(header::CACHE_CONTROL, never);
    Ok(response)
}
