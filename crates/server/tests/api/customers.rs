//! A node as its customers reach it: with tokens that are bound to their tenants.

use crane_server::token::TokenHash;

use super::*;

/// The settings of a node with tenants, and without tokens.
pub(super) fn with_tenants() -> Config {
    loaded("tenants.label = 'customer'")
}

/// A run message for the tenant `acme`.
pub(super) fn for_acme(plan: &Value) -> Value {
    json!({ "plan": plan, "labels": { "customer": "acme" } })
}

/// A second API of a node. Its tokens `acme` and `rival` have the role `operate`, and are bound to those tenants.
pub(super) struct Customers(pub(super) Bench);

impl Customers {
    pub(super) fn of(staff: &Bench) -> Self {
        let mut settings = "tenants.label = 'customer'\n".to_owned();
        for name in ["acme", "rival"] {
            let hash = TokenHash::of(name.as_bytes()).line();
            settings += &format!(
                "api.tokens.{name} = {{ hash = '{hash}', role = 'operate', tenant = '{name}', starts = ['t'] }}\n"
            );
        }
        let mut config = loaded(&settings).api;
        config.max_connections = staff.api.config.max_connections;
        let api = Api::new(Parts {
            node: staff.api.node.clone(),
            name: staff.api.name.clone(),
            limits: staff.api.limits.clone(),
            config,
            life: Life::default(),
        });
        let router = router(api.clone());
        Self(Bench { api, router })
    }

    /// The response to a request of `acme`.
    pub(super) async fn ask(&self, method: &str, path: &str, body: &Value) -> Answer {
        self.0.call(request_of("acme", method, path, body)).await
    }

    /// Sends a command without options as the customer.
    pub(super) async fn order(&self, run: &str, command: &str) -> Answer {
        let path = format!("/runs/{run}/{command}");
        self.ask("POST", &path, &json!({})).await
    }
}

pub(super) fn request_of(token: &str, method: &str, path: &str, body: &Value) -> Request<Body> {
    let mut request = post(path, body);
    *request.method_mut() = method.parse().unwrap();
    let bearer = format!("Bearer {token}").parse().unwrap();
    request.headers_mut().insert("authorization", bearer);
    request
}
