name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  build:
    name: Build and try the packages
    runs-on: ubuntu-24.04
    container:
      image: swift:6.3-bookworm
      # The script tries each package in namespaces of its own.
      options: --privileged
    timeout-minutes: 120
    steps:
      - uses: actions/checkout@v4
      - run: git config --global --add safe.directory '*'
      - name: Check that the tag has the version of the sources
        run: grep -Fx "version = \"${GITHUB_REF_NAME#v}\"" python/pyproject.toml
      - run: scripts/release
      - uses: actions/upload-artifact@v4
        with:
          name: packages
          path: .build-dist
          include-hidden-files: true
          if-no-files-found: error

  publish:
    name: Publish the image, the chart and the packages
    needs: build
    runs-on: ubuntu-24.04
    timeout-minutes: 20
    permissions:
      contents: write
    env:
      GH_TOKEN: ${{ github.token }}
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          name: packages
          path: .build-dist
      - run: |
          version=${GITHUB_REF_NAME#v}
          docker build --file deploy/Containerfile --tag "lockstep:$version" .build-dist
          docker run --rm "lockstep:$version" --version
          docker save --output ".build-dist/lockstep-$version-image.tar" "lockstep:$version"
          helm package deploy/chart --version "$version" --app-version "$version" --destination .build-dist
          (cd .build-dist && sha256sum lockstep* >SHA256SUMS)
          gh release create "$GITHUB_REF_NAME" --verify-tag --notes "CHANGELOG.md lists the changes." .build-dist/*
