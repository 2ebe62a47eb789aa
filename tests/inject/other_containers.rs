//! The pod's other containers, which run on standbys too.

use serde_json::json;

use crate::app::{App, named};

#[test]
fn every_other_container_must_be_allowed_on_standbys() {
    let beat = json!({"name": "beat", "command": ["celery", "beat"]});
    let migrate = json!({"name": "migrate", "command": ["./manage.py", "migrate"]});
    let logs = json!({"name": "logs", "restartPolicy": "Always"});
    let app = App::new().with_pod(json!({"containers": {"1": beat}, "initContainers": [migrate, logs]}));

    for (missing, allowed) in [("beat", "migrate,logs"), ("migrate", "beat,logs"), ("logs", "beat,migrate")] {
        let words = ["Deployment wiki", "would run on standbys", &format!("--allow-on-standbys {missing} ")];
        app.is_rejected(&["--container=app", "--allow-on-standbys", allowed], &words);
    }

    let output = app.inject(&["--container=app", "--allow-on-standbys=beat,migrate,logs"]);
    assert_eq!(named(&output.pod()["containers"], "beat"), &beat);
    assert_eq!(named(&output.pod()["initContainers"], "migrate"), &migrate);
}
