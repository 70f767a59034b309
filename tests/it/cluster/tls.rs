//! Mutual TLS between nodes: a node without a certificate of the cluster's authority does not join.

use rcgen::{BasicConstraints, Certificate, CertificateParams, IsCa, Issuer, KeyPair};

use super::*;

/// The settings of a node with certificates.
const FILES: &str = "tls_cert = \"node.pem\"\ntls_key = \"node.key\"\ntls_ca = \"ca.pem\"\n";

/// Who signs the certificates of nodes. All have the same name, and keys of their own.
struct Authority {
    certificate: Certificate,
    issuer: Issuer<'static, KeyPair>,
}

impl Authority {
    fn new() -> Self {
        let mut parameters = CertificateParams::new(vec![]).unwrap();
        parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().unwrap();
        Self {
            certificate: parameters.self_signed(&key).unwrap(),
            issuer: Issuer::new(parameters, key),
        }
    }

    /// Writes a certificate and its key to where a node looks for them.
    fn certify(&self, home: &Home) {
        let parameters = CertificateParams::new(vec!["crane".to_owned()]).unwrap();
        let key = KeyPair::generate().unwrap();
        let certificate = parameters.signed_by(&key, &self.issuer).unwrap();
        home.file("node.pem", certificate.pem());
        home.file("node.key", key.serialize_pem());
    }
}

/// Configures a node whose certificate is one of `signed_by`, if it has one; it trusts `authority`.
fn prepare(
    name: &str,
    ports: [u16; 2],
    authority: &Authority,
    signed_by: Option<&Authority>,
) -> (Home, String) {
    let home = Home::new();
    home.file("ca.pem", authority.certificate.pem());
    let files = match signed_by {
        Some(signed_by) => {
            signed_by.certify(&home);
            FILES
        }
        None => "",
    };
    let file = Node::config(&home, name, ports, "", files);
    (home, file)
}

#[test]
#[ignore = "slow"]
fn only_nodes_with_certificates_of_one_authority_connect() {
    let (authority, other) = (Authority::new(), Authority::new());
    let seed = free_port();
    let nodes = [("a", seed), ("b", free_port())].map(|(name, port)| {
        let (home, file) = prepare(name, [port, seed], &authority, Some(&authority));
        let serving = Serving::spawn(&home, home.command(["serve", "--config", &file]));
        Node {
            name,
            home,
            serving,
        }
    });
    settle(&nodes);
    for (name, signed_by) in [("c", Some(&other)), ("d", None)] {
        let (home, file) = prepare(name, [free_port(), seed], &authority, signed_by);
        Waiting::start(&home, &file).prints("TLS settings");
    }
    for id in replicated::run_on_each(&nodes) {
        alike(&nodes, "GET", &format!("/runs/{id}"), "", "", 200);
    }
    for node in &nodes {
        assert_eq!(node.cluster()["members"].as_array().unwrap().len(), 2);
    }
}
