//! From claims to a name, a role, groups and a tenant.

use crane_core::ToolName;

use super::*;

/// An entry that binds the group `staff` by the claim `org`.
fn binding() -> Issuer {
    let mut entry = entry();
    entry.claims.tenant = Some("org".to_owned());
    entry.starts = [Arc::from("refund")].into();
    entry
}

#[tokio::test(start_paused = true)]
async fn a_caller_keeps_its_identity_when_its_name_changes() {
    let (bench, signer) = Bench::with(&[entry()]).await;
    let caller = async |changes| bench.verify(&signer.token(&changes)).await.unwrap().caller;
    let (ada, renamed) = (
        caller(json!({ "email": "ada@example.com" })).await,
        caller(json!({})).await,
    );
    // Stored events depend on this number.
    let number = &blake3::hash(b"https://login.example.com\nu1").to_hex()[..16];
    assert_eq!(
        ada.name.as_deref().unwrap(),
        format!("ada@example.com [{number}]")
    );
    assert_eq!(renamed.name.as_deref().unwrap(), format!("u1 [{number}]"));
    assert_eq!(ada.identity(), renamed.identity());
    let other = caller(json!({ "sub": "u2", "email": ada.name.as_deref() })).await;
    assert_ne!(ada.identity(), other.identity());
}

#[tokio::test(start_paused = true)]
async fn groups_give_roles_and_only_workers_are_limited_to_tools() {
    let mut entry = entry();
    let roles = [
        ("/ops", Role::Operate),
        ("robots", Role::Work),
        ("root", Role::Admin),
    ];
    entry
        .roles
        .extend(roles.map(|(group, role)| (group.to_owned(), role)));
    entry.tools = Some([ToolName::new("charge")].into());
    let (bench, signer) = Bench::with(&[entry]).await;
    for (groups, expected) in [
        (json!("staff"), (Role::Read, false, false)),
        (json!(["staff", 7, "/ops"]), (Role::Operate, false, false)),
        (json!(["robots"]), (Role::Work, false, true)),
        (json!(["robots", "/ops"]), (Role::Operate, true, true)),
        (json!(["robots", "root"]), (Role::Admin, true, false)),
    ] {
        let token = signer.token(&json!({ "groups": groups }));
        let caller = bench.verify(&token).await.unwrap().caller;
        assert_eq!(
            (caller.role, caller.roles.also_works, caller.tools.is_some()),
            expected,
            "{groups}"
        );
    }
    let token = signer.token(&json!({ "groups": ["/ops", "finance"] }));
    let groups = bench.verify(&token).await.unwrap().caller.groups;
    assert_eq!(groups.unwrap().join(" "), "finance");
    for (changes, reason) in [
        (json!({ "groups": ["Staff"] }), "claim \"groups\" has none"),
        (json!({ "groups": null }), "claim \"groups\" is absent"),
        (
            json!({ "groups": null, "_claim_names": { "groups": "src1" } }),
            "for its size",
        ),
    ] {
        bench.refuses(&signer.token(&changes), 403, reason).await;
    }
}

#[tokio::test(start_paused = true)]
async fn any_claim_can_hold_the_groups() {
    let address = json!({ "email": "staff" });
    let verified = |is: Value| changed(address.clone(), &json!({ "email_verified": is }));
    for (claim, changes, status) in [
        (
            "https://example.com/groups",
            json!({ "https://example.com/groups": ["staff"] }),
            200,
        ),
        (
            "realm.roles",
            json!({ "realm": { "roles": ["staff"] } }),
            200,
        ),
        (
            "realm.roles",
            json!({ "realm": { "roles": ["staff"] }, "realm.roles": [] }),
            403,
        ),
        (
            "kubernetes.io.namespace",
            json!({ "kubernetes.io": { "namespace": "staff" } }),
            200,
        ),
        ("sub", json!({ "sub": "staff" }), 200),
        ("sub", json!({}), 403),
        ("email", address.clone(), 200),
        ("email", verified(json!(true)), 200),
        ("email", verified(json!(false)), 403),
        ("email", verified(json!("false")), 403),
    ] {
        let mut entry = entry();
        entry.claims.groups = claim.to_owned();
        let (bench, signer) = Bench::with(&[entry]).await;
        assert_eq!(
            bench.status(&signer.token(&changes)).await,
            status,
            "{claim} {changes}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn an_entry_that_binds_needs_one_tenant() {
    let (bench, signer) = Bench::with(&[binding()]).await;
    for (org, tenant) in [
        (json!("acme"), "acme"),
        (json!(["acme"]), "acme"),
        (json!(42), "42"),
    ] {
        let known = bench.verify(&signer.token(&json!({ "org": org }))).await;
        let bound = known.unwrap().bound.unwrap();
        assert_eq!(&*bound.tenant, tenant);
        assert!(bound.may_start("refund") && !bound.may_start("pay"));
    }
    let wrong = json!([null, "", "..", "a\nb", [], ["a", "b"], { "a": 1 }, true, 1.5]);
    for org in wrong.as_array().unwrap() {
        let token = signer.token(&json!({ "org": org }));
        bench.refuses(&token, 403, "claim \"org\"").await;
    }
}

#[tokio::test(start_paused = true)]
async fn no_token_escapes_its_tenant_through_another_entry() {
    let mut free = entry();
    free.roles = ["staff", "root"]
        .map(|group| (group.to_owned(), Role::Admin))
        .into();
    let (bench, signer) = Bench::with(&[free, binding(), entry()]).await;
    let standing = async |changes| {
        let known = bench.verify(&signer.token(&changes)).await.unwrap();
        (known.caller.role, known.bound.is_some())
    };
    assert_eq!(standing(json!({ "org": "acme" })).await, (Role::Read, true));
    let of_two = signer.token(&json!({ "org": ["acme", "globex"] }));
    bench.refuses(&of_two, 403, "claim \"org\"").await;
    let of_none = signer.token(&json!({}));
    bench
        .refuses(&of_none, 403, "claim \"org\" is absent")
        .await;
    let of_a_customer = signer.token(&json!({ "org": "acme", "groups": ["root"] }));
    bench.refuses(&of_a_customer, 403, "gets no role").await;
    for org in [json!(null), json!([])] {
        let root = json!({ "org": org, "groups": ["root"] });
        assert_eq!(standing(root).await, (Role::Admin, false));
    }
}
