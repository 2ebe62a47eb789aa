version: 2
updates:
  - package-ecosystem: cargo
    directories: [/, /fuzz]
    schedule: {interval: weekly}
    cooldown: {default-days: 7}
    groups:
      compatible:
        update-types: [minor, patch]
    # These would break the builds of the library's users: see Cargo.toml.
    ignore:
      - dependency-name: k8s-openapi
        versions: [">= 0.30"]
      - dependency-name: kube
        update-types: ["version-update:semver-major"]
  - package-ecosystem: gomod
    directories:
      - /benches/client-go
      - /examples/schedules
      - /tests/programs/etcd-client
      - /tests/programs/fence-drivers
      - /tests/programs/go-client
      - /tests/programs/go-redsync
      - /tests/programs/proxy-app
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    groups:
      go:
        patterns: ["*"]
  - package-ecosystem: github-actions
    directory: /
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    groups:
      actions:
        patterns: ["*"]
  - package-ecosystem: docker
    directory: /
    schedule: {interval: monthly}
  - package-ecosystem: npm
    directories: [/clients/node, /tests/dashboards, /tests/programs/node-client, /tests/programs/node-frameworks]
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    groups:
      node:
        patterns: ["*"]
  - package-ecosystem: maven
    directories: [/clients/java, /tests/programs/java-spring]
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    groups:
      java:
        patterns: ["*"]
  - package-ecosystem: pip
    directories: [/clients/python, /examples/singleton, /tests/programs/web]
    schedule: {interval: monthly}
    cooldown: {default-days: 7}
    groups:
      python:
        patterns: ["*"]
