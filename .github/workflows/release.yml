# Publishes the image and charts to ghcr.io, and the files of dist/ as a GitHub release, with signatures and build
# provenance. Signing is keyless, with the workflow's identity. `cargo publish` needs a crates.io token, so it remains a
# manual step.
name: Release

on:
  push:
    tags: ["v*"]

permissions: {}

jobs:
  tests:
    uses: ./.github/workflows/ci.yml
    permissions:
      contents: read

  release:
    needs: tests
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    permissions:
      contents: write
      packages: write
      id-token: write
      attestations: write
      artifact-metadata: write
    steps:
      - uses: actions/checkout@3d3c42e5aac5ba805825da76410c181273ba90b1 # v7.0.1
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@f457c30a868e4760d3a6fcea5f25dc655b8edf39 # v3.2.1
        with:
          init-shell: none
      - name: Install Python, Node.js, Java and GCC
        run: .ci/languages "$RUNNER_TEMP/languages" >>"$GITHUB_PATH"
      - name: Install Rust
        run: rustup default 1.100 && rustup target add aarch64-unknown-linux-gnu
      - uses: azure/setup-helm@9bc31f4ebc9c6b171d7bfbaa5d006ae7abdb4310 # v5.0.1
      - uses: sigstore/cosign-installer@881c63bd87e38389154debd8331404ce7ca8a3ab # v4.1.4
      - name: Check that the tag matches the version
        run: grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - name: Name the registry
        run: echo "REGISTRY=ghcr.io/${GITHUB_REPOSITORY_OWNER,,}" >>"$GITHUB_ENV"
      - name: Build
        run: |
          sudo -E env "PATH=$PATH" make release
          sudo chown -R "$USER" dist
      - name: Push and sign
        id: push
        # Naming the shell turns on pipefail.
        shell: bash
        env:
          GH_TOKEN: ${{ github.token }}
        run: |
          # skopeo, Helm and cosign all read Docker's credentials.
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<<"$GH_TOKEN"
          scripts/release/push | tee "$RUNNER_TEMP/pushed"
          IFS=@ read -r image digest <"$RUNNER_TEMP/pushed"
          printf 'image=%s\ndigest=%s\n' "$image" "$digest" >>"$GITHUB_OUTPUT"
          xargs -n 1 cosign sign --yes --recursive <"$RUNNER_TEMP/pushed"
          cosign sign-blob --yes --bundle dist/SHA256SUMS.sigstore.json dist/SHA256SUMS
      - name: Attest the provenance of the image
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-name: ${{ steps.push.outputs.image }}
          subject-digest: ${{ steps.push.outputs.digest }}
          push-to-registry: true
      - name: Attest the provenance of the files
        uses: actions/attest@1e69f48acb82d1966a394da916b4c1698aa569d6 # v4.2.2
        with:
          subject-checksums: dist/SHA256SUMS
      - name: Create the release
        env:
          GH_TOKEN: ${{ github.token }}
        run: gh release create "$GITHUB_REF_NAME" --verify-tag --notes-file dist/NOTES.md dist/*
