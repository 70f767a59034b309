//! Routes with their descriptions.
//!
//! The schemas of all bodies take longer to build than the rest of a node's start, and only the OpenAPI document needs
//! them. So a route keeps the functions that describe it, where the router of `utoipa_axum` would call them at once.

use axum::Router;
use axum::handler::Handler;
use axum::routing::{MethodFilter, MethodRouter};
use crane_api_types::BASE;
use utoipa::openapi::path::{HttpMethod, Operation, Paths};
use utoipa::openapi::{RefOr, Schema};
use utoipa_axum::PathItemExt;

use super::state::Api;

/// Schemas with their names.
pub(super) type Schemas = Vec<(String, RefOr<Schema>)>;

/// What `#[utoipa::path]` says of a handler.
pub(super) struct Description {
    pub(super) path: String,
    pub(super) methods: Vec<HttpMethod>,
    pub(super) tags: Vec<&'static str>,
    pub(super) operation: fn() -> Operation,
    pub(super) schemas: fn(&mut Schemas),
}

/// The [`Description`] of a handler.
macro_rules! describe {
    ($($name:ident)::+) => {
        $crate::api::routing::Description {
            path: utoipa_axum::routes!(@path [path()] of $($name)::+),
            methods: utoipa_axum::routes!(@path [methods()] of $($name)::+),
            tags: utoipa_axum::routes!(@path [tags()] of $($name)::+),
            operation: || utoipa_axum::routes!(@path [operation()] of $($name)::+),
            schemas: |schemas| utoipa_axum::routes!(@path [schemas(schemas)] of $($name)::+),
        }
    };
}

/// The [`Handlers`] of one path, each with its annotation.
macro_rules! handlers {
    ($($($name:ident)::+),+ $(,)?) => {
        $crate::api::routing::Handlers::default()
            $(.with($($name)::+, $crate::api::routing::describe!($($name)::+)))+
    };
}

pub(super) use {describe, handlers};

/// The handlers of one path.
#[derive(Default)]
pub(super) struct Handlers {
    router: MethodRouter<Api>,
    descriptions: Vec<Description>,
}

impl Handlers {
    pub(super) fn with<T: 'static>(
        mut self,
        handler: impl Handler<T, Api>,
        description: Description,
    ) -> Self {
        let methods = description.methods.iter();
        let methods = methods.map(PathItemExt::to_method_filter);
        if let Some(methods) = methods.reduce(MethodFilter::or) {
            self.router = self.router.on(methods, handler);
        }
        self.descriptions.push(description);
        self
    }
}

/// Any number of paths with their handlers.
#[derive(Default)]
pub(super) struct Routes {
    routers: Vec<(String, MethodRouter<Api>)>,
    descriptions: Vec<Description>,
}

impl Routes {
    /// Adds a path at the root.
    pub(super) fn at_root(mut self, handlers: Handlers) -> Self {
        if let Some(first) = handlers.descriptions.first() {
            self.routers.push((first.path.clone(), handlers.router));
        }
        self.descriptions.extend(handlers.descriptions);
        self
    }

    /// Adds a path under the base of the API. (axum would rewrite the URI of each request to a nested router.)
    pub(super) fn under_base(self, mut handlers: Handlers) -> Self {
        for description in &mut handlers.descriptions {
            description.path.insert_str(0, BASE);
        }
        self.at_root(handlers)
    }

    /// Adds a pattern that an OpenAPI document cannot express, and so describes as another one.
    pub(super) fn described_as(
        mut self,
        pattern: &str,
        router: MethodRouter<Api>,
        description: Description,
    ) -> Self {
        self.routers.push((pattern.to_owned(), router));
        self.descriptions.push(description);
        self
    }

    pub(super) fn merge(mut self, other: Self) -> Self {
        self.routers.extend(other.routers);
        self.descriptions.extend(other.descriptions);
        self
    }

    /// The operations of each path.
    pub(super) fn paths(&self) -> Paths {
        let mut paths = Paths::new();
        for description in &self.descriptions {
            let mut operation = (description.operation)();
            let tags = description.tags.iter().map(ToString::to_string);
            operation.tags.get_or_insert_default().extend(tags);
            paths.add_path_operation(&description.path, description.methods.clone(), operation);
        }
        paths
    }

    /// The schemas to which the operations refer, some of them many times.
    pub(super) fn schemas(&self) -> Schemas {
        let mut schemas = Schemas::new();
        for description in &self.descriptions {
            (description.schemas)(&mut schemas);
        }
        schemas
    }

    pub(super) fn into_router(self) -> Router<Api> {
        let add = |all: Router<Api>, (path, router): (String, _)| all.route(&path, router);
        self.routers.into_iter().fold(Router::new(), add)
    }
}
