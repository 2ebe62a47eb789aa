//! The injector's mode and the accounts that it grants permissions to. The cluster cases check its effect on pods.

use crate::compatibility::{INJECTOR, render_with};

fn render(values: &str) -> Result<String, String> {
    render_with(INJECTOR, &[format!("--set=redis.addresses={{a}},{values}")])
}

/// Returns the subjects of each RoleBinding.
fn subjects(values: &str) -> Vec<String> {
    let manifest = render(values).unwrap();
    let lists = manifest.split("subjects: ").skip(1);
    lists.map(|list| list.split(" ---").next().unwrap().to_owned()).collect()
}

#[test]
#[ignore = "needs helm"]
fn the_mode_has_no_default() {
    for values in ["ttl=8s", "mode=", "mode=null"] {
        let err = render(values).unwrap_err();
        assert!(err.contains("mode is missing: set mode=all"), "{values}: {err}");
    }

    for mode in ["all", "label", "readiness"] {
        for backend in ["ttl=8s", "lease.enabled=true,redis.addresses=null"] {
            let manifest = render(&format!("mode={mode},{backend}")).unwrap();
            assert!(manifest.contains(&format!(r#"\"mode\":\"{mode}\""#)), "{manifest}");
            assert!(!manifest.contains("kind: Role"), "{manifest}");
        }
    }
}

#[test]
#[ignore = "needs helm"]
fn only_the_named_accounts_are_bound() {
    let account = |name, namespace| format!("- kind: ServiceAccount name: {name} namespace: {namespace}");
    assert_eq!(
        subjects("mode=all,serviceAccounts.shop={web,worker,web},serviceAccounts.7={1},serviceAccounts.gone=null"),
        [account(r#""1""#, r#""7""#), format!("{} {}", account("web", "shop"), account("worker", "shop"))]
    );
}

#[test]
#[ignore = "needs helm"]
fn a_namespace_needs_its_accounts_unless_the_mode_is_all() {
    for mode in ["label", "readiness"] {
        let err = render(&format!("mode={mode},namespaces={{bank,shop}},serviceAccounts.bank={{web}}")).unwrap_err();
        assert!(err.contains("--set 'serviceAccounts.shop={my-app}'"), "{mode}: {err}");

        // The empty binding replaces one that Helm would keep.
        assert_eq!(subjects(&format!("mode={mode},namespaces={{shop}},serviceAccounts.shop={{}}")), ["[]"]);
    }

    assert_eq!(subjects("mode=all,namespaces={shop}"), [""; 0]);
}

#[test]
#[ignore = "needs helm"]
fn shared_and_invalid_accounts_are_rejected() {
    for (accounts, expected) in [
        ("shop={web,default}", "serviceAccounts.shop cannot have the account default"),
        ("shop={ default}", "serviceAccounts.shop cannot have the account default"),
        ("shop={shop/web}", "serviceAccounts.shop[0] must be the name of a Kubernetes object"),
        ("Shop={web}", "each key of serviceAccounts must be the name of a namespace"),
    ] {
        let err = render(&format!("mode=label,serviceAccounts.{accounts}")).unwrap_err();
        assert!(err.contains(expected), "{accounts}: {err}");
    }
}
