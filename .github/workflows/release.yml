# Pushing a tag such as v0.1.0 publishes the tarballs, the Debian packages, the wheels and the container image.
name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  test:
    uses: ./.github/workflows/ci.yml

  dist:
    strategy:
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 150
    container:
      # The packages contain libraries of Debian 12, which is also the base of the image.
      image: swift:6.3.1-bookworm
      # The tests mount file systems and create namespaces.
      options: --init --privileged
    steps:
      - name: Install make
        run: apt-get update -qq && apt-get install -y -qq --no-install-recommends make
      - name: Install the security updates of the libraries that the packages contain
        run: DEBIAN_FRONTEND=noninteractive apt-get upgrade -y -qq
      - uses: actions/checkout@v4
      - name: Install micromamba, with which make installs the S3 server
        uses: mamba-org/setup-micromamba@v2
        with:
          init-shell: none
      - name: Build the packages, and test them on minimal Debian systems
        run: make dist-test
      # CI tests only a debug build on amd64.
      - name: Run the core tests on the release binary
        run: make test STAGE=processes BINARY=.build/release/martlet RERUN=1
      - name: Install the package and check its version and its build profile
        run: |
          apt-get install -y ./.build/dist/*.deb
          test "v$(martlet version | cut -d ' ' -f 2)" = "$GITHUB_REF_NAME"
          martlet version | grep 'release profile$'
      - uses: actions/upload-artifact@v4
        with:
          name: dist-${{ matrix.architecture }}
          path: .build/dist/martlet*
          include-hidden-files: true
          if-no-files-found: error

  image:
    needs: [test, dist]
    strategy:
      matrix:
        include:
          - { architecture: amd64, runner: ubuntu-24.04 }
          - { architecture: arm64, runner: ubuntu-24.04-arm }
    runs-on: ${{ matrix.runner }}
    timeout-minutes: 20
    permissions:
      contents: read
      packages: write
    steps:
      - uses: actions/checkout@v4
      - uses: actions/download-artifact@v4
        with:
          name: dist-${{ matrix.architecture }}
          path: .build/dist
      - name: Build the image from the released binary and push it
        env:
          ARCHITECTURE: ${{ matrix.architecture }}
          TOKEN: ${{ github.token }}
        run: |
          image="ghcr.io/${GITHUB_REPOSITORY,,}:${GITHUB_REF_NAME#v}-$ARCHITECTURE"
          dpkg-deb --extract .build/dist/*.deb .build/package
          make docker-image BINARY=.build/package/usr/bin/martlet IMAGE="$image"
          docker run --rm "$image" martlet version
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$TOKEN"
          docker push "$image"

  publish:
    needs: image
    runs-on: ubuntu-24.04
    timeout-minutes: 10
    permissions:
      contents: write
      packages: write
    env:
      GH_TOKEN: ${{ github.token }}
      GH_REPO: ${{ github.repository }}
    steps:
      - uses: actions/download-artifact@v4
        with:
          pattern: dist-*
          merge-multiple: true
      - name: Publish the multi-architecture image
        run: |
          image="ghcr.io/${GITHUB_REPOSITORY,,}"
          version="${GITHUB_REF_NAME#v}"
          docker login ghcr.io --username "$GITHUB_ACTOR" --password-stdin <<< "$GH_TOKEN"
          docker buildx imagetools create --tag "$image:$version" --tag "$image:latest" \
            "$image:$version-amd64" "$image:$version-arm64"
      - name: Create the release with the tarballs, the Debian packages and the wheels
        run: |
          sha256sum martlet* > SHA256SUMS
          gh release create "$GITHUB_REF_NAME" --verify-tag --generate-notes martlet* SHA256SUMS
