//! Registers routes together with their OpenAPI descriptions.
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

use crate::api::state::Api;

/// Schemas with their names.
pub(in crate::api) type Schemas = Vec<(String, RefOr<Schema>)>;

/// What `#[utoipa::path]` says of a handler.
pub(in crate::api) struct Description {
    pub(in crate::api) path: String,
    pub(in crate::api) methods: Vec<HttpMethod>,
    pub(in crate::api) tags: Vec<&'static str>,
    pub(in crate::api) operation: fn() -> Operation,
    pub(in crate::api) schemas: fn(&mut Schemas),
}

/// The [`Description`] of a handler.
macro_rules! describe {
    ($($name:ident)::+) => {
        $crate::api::http::routing::Description {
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
        $crate::api::http::routing::Handlers::default()
            $(.with($($name)::+, $crate::api::http::routing::describe!($($name)::+)))+
    };
}

pub(in crate::api) use {describe, handlers};

/// The handlers of one path.
#[derive(Default)]
pub(in crate::api) struct Handlers {
    router: MethodRouter<Api>,
    descriptions: Vec<Description>,
}

impl Handlers {
    pub(in crate::api) fn with<T: 'static>(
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
pub(in crate::api) struct Routes {
    routers: Vec<(String, MethodRouter<Api>)>,
    descriptions: Vec<Description>,
}

impl Routes {
    /// Adds a path at the root.
    pub(in crate::api) fn at_root(mut self, handlers: Handlers) -> Self {
        if let Some(first) = handlers.descriptions.first() {
            self.routers.push((first.path.clone(), handlers.router));
        }
        self.descriptions.extend(handlers.descriptions);
        self
    }

    /// Adds a path under the base of the API. (axum would rewrite the URI of each request to a nested router.)
    pub(in crate::api) fn under_base(self, mut handlers: Handlers) -> Self {
        for description in &mut handlers.descriptions {
            description.path.insert_str(0, BASE);
        }
        self.at_root(handlers)
    }

    /// Adds a pattern that an OpenAPI document cannot express, and that the document therefore lists under another
    /// path.
    pub(in crate::api) fn described_as(
        mut self,
        pattern: &str,
        router: MethodRouter<Api>,
        description: Description,
    ) -> Self {
        self.routers.push((pattern.to_owned(), router));
        self.descriptions.push(description);
        self
    }

    pub(in crate::api) fn merge(mut self, other: Self) -> Self {
        self.routers.extend(other.routers);
        self.descriptions.extend(other.descriptions);
        self
    }

    /// The operations of each path.
    pub(in crate::api) fn paths(&self) -> Paths {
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
    pub(in crate::api) fn schemas(&self) -> Schemas {
        let mut schemas = Schemas::new();
        for description in &self.descriptions {
            (description.schemas)(&mut schemas);
        }
        schemas
    }

    pub(in crate::api) fn into_router(self) -> Router<Api> {
        let add = |all: Router<Api>, (path, router): (String, _)| all.route(&path, router);
        self.routers.into_iter().fold(Router::new(), add)
    }
}
