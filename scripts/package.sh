#!/usr/bin/env bash
# Makes what a release consists of, for this machine's system and processor.
#
#   scripts/package.sh           the archive, the .deb (where dpkg-deb is installed), then the index
#   scripts/package.sh --index   the index alone, for archives gathered from several machines:
#                                install scripts, Homebrew formula and SHA256SUMS
#
# PAGI               a ready binary; without it, one is built
# PAGI_PACKAGES      the folder to fill (target/packages)
# PAGI_RELEASE_URL   where that folder will be published; install scripts and formula download from there
# PAGI_MAINTAINER    "Name <address>" for the .deb (the author of the last commit)
set -euo pipefail
umask 022
export LC_ALL=C
root=$(cd "$(dirname "$0")/.." && pwd)
templates=$root/scripts/package
target_dir=${CARGO_TARGET_DIR:-$root/target}
out=${PAGI_PACKAGES:-$target_dir/packages}
url=${PAGI_RELEASE_URL:-}
url=${url%/}

fail() { echo "package.sh: $*" >&2; exit 1; }
last_commit() { git -C "$root" log -1 --format="$1" 2>/dev/null; }
sha256() { if command -v sha256sum >/dev/null; then sha256sum "$@"; else shasum -a 256 "$@"; fi; }

# fill TEMPLATE [NAME VALUE]...: prints the template with each @NAME@ replaced.
fill() {
    local text
    text=$(cat "$1")
    shift
    while [ $# -gt 0 ]; do
        while [[ $text == *"@$1@"* ]]; do text=${text%%"@$1@"*}$2${text#*"@$1@"}; done
        shift 2
    done
    printf '%s\n' "$text"
}

# Builds the binary and sets PAGI. With --target, the flags stay away from macros, which cannot be static.
build() {
    local target musl
    cd "$root"
    target=$(rustc -vV | sed -n 's/^host: //p')
    musl=${target%-*}-musl
    if [ "$system" = macos ]; then
        cargo build --locked --profile dist --target "$target"
    elif [ -d "$(rustc --print sysroot)/lib/rustlib/$musl" ]; then
        target=$musl
        cargo build --locked --profile dist --target "$target"
    else
        RUSTFLAGS="-C target-feature=+crt-static" cargo build --locked --profile dist --target "$target"
    fi
    PAGI=$target_dir/$target/dist/pagi
}

# Lays the files out in $tree as they lie below /usr or ~/.local.
lay_out() {
    mkdir -p "$tree/bin" "$tree"/share/{man/man1,doc/pagi} \
        "$tree"/share/{bash-completion/completions,zsh/site-functions,fish/vendor_completions.d}
    local pagi=$tree/bin/pagi
    install -m 755 "$PAGI" "$pagi"
    # The bridges are programs of their own, which a node looks for next to itself.
    for bridge in activitypub chat ocm; do
        if [ -f "$PAGI-$bridge" ]; then
            install -m 755 "$PAGI-$bridge" "$pagi-$bridge"
        else
            echo "package.sh: there is no $PAGI-$bridge, so these packages lack that plugin" >&2
        fi
    done
    install -m 644 "$root/README.md" "$root/LICENSE" "$tree/share/doc/pagi"
    "$pagi" manpages "$tree/share/man/man1" >/dev/null
    "$pagi" completions bash >"$tree/share/bash-completion/completions/pagi"
    "$pagi" completions zsh >"$tree/share/zsh/site-functions/_pagi"
    "$pagi" completions fish >"$tree/share/fish/vendor_completions.d/pagi.fish"
}

make_archive() {
    local options=(--sort=name --owner=0 --group=0 --mtime="@$SOURCE_DATE_EPOCH")
    [ "$system" = linux ] || options=(--uid 0 --gid 0 --no-xattrs --no-mac-metadata)
    tar -c -f - --numeric-owner "${options[@]}" -C "$work" "$name" | gzip -n >"$out/$name.tar.gz"
}

make_deb() {
    local deb=$work/deb architecture maintainer depends deb_version
    local share=$deb/usr/share doc=$deb/usr/share/doc/pagi overrides=$deb/usr/share/lintian/overrides/pagi
    # For dpkg, 1.0~rc1 comes before 1.0, and 1.0-rc1 after it.
    deb_version=$(echo "$version" | tr - '~')
    architecture=$(dpkg --print-architecture)
    maintainer=${PAGI_MAINTAINER:-$(last_commit '%an <%ae>')} || fail 'set PAGI_MAINTAINER to "Name <address>"'
    mkdir -p "$deb/DEBIAN"
    cp -R "$tree" "$deb/usr"
    mv "$share/zsh/site-functions" "$share/zsh/vendor-completions"
    mv "$doc/LICENSE" "$doc/copyright"
    printf 'pagi (%s) unstable; urgency=medium\n\n  * Release %s.\n\n -- %s  %s\n' \
        "$deb_version" "$version" "$maintainer" "$(date -uR -d "@$SOURCE_DATE_EPOCH")" >"$doc/changelog"
    gzip -9n "$doc/changelog" "$doc/README.md" "$share"/man/man1/*
    fill "$templates/control" VERSION "$deb_version" ARCHITECTURE "$architecture" MAINTAINER "$maintainer" \
        SIZE "$(du -sk --apparent-size "$deb/usr" | cut -f1)" >"$deb/DEBIAN/control"

    install -D -m 644 "$templates/lintian-overrides" "$overrides"
    if [[ $(ldd "$PAGI" 2>&1) == *'=>'* ]]; then
        echo "package.sh: $PAGI is not static, so these packages need this system's libraries" >&2
        mkdir "$work/debian"
        touch "$work/debian/control"
        depends=$(cd "$work" && dpkg-shlibdeps -O "$deb/usr/bin/pagi")
        echo "Depends: ${depends#*=}" >>"$deb/DEBIAN/control"
    else
        # Lintian's name for a static binary depends on whether it is position-independent.
        local tag=statically-linked-binary
        [[ $(readelf -h "$PAGI") != *DYN* ]] || tag=shared-library-lacks-prerequisites
        printf '# Static on purpose: one binary for every Linux.\npagi: %s [usr/bin/pagi*]\n' "$tag" >>"$overrides"
    fi
    (cd "$deb" && find usr -type f | sort | xargs md5sum >DEBIAN/md5sums)
    dpkg-deb --root-owner-group -Zxz -z3 --build "$deb" "$out/pagi_${version}_$architecture.deb" >/dev/null
}

make_packages() {
    case $(uname -s) in
        Linux) system=linux ;;
        Darwin) system=macos ;;
        *) fail "pagi runs on Linux and macOS; on Windows, run this in WSL" ;;
    esac
    [ -n "${PAGI:-}" ] || build
    version=$("$PAGI" --version | cut -d' ' -f2)
    name=pagi-$version-$system-$(uname -m | sed s/arm64/aarch64/)
    work=$(mktemp -d)
    trap 'rm -rf "$work"' EXIT
    tree=$work/$name
    # The same binary and commit give the same packages.
    export SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(last_commit %ct || date +%s)}
    lay_out
    rm -f "$out"/pagi-*.tar.gz "$out"/pagi_*.deb
    make_archive
    if [ "$system" = linux ] && command -v dpkg-deb >/dev/null; then make_deb; fi
}

# The formula's download for each archive in this folder.
downloads() {
    local system processor file
    for system in macos linux; do
        compgen -G "pagi-$version-$system-*.tar.gz" >/dev/null || continue
        printf '\n  on_%s do\n' "$system"
        for processor in arm:aarch64 intel:x86_64; do
            file=pagi-$version-$system-${processor#*:}.tar.gz
            [ -f "$file" ] || continue
            printf '    on_%s do\n      url "%s"\n      sha256 "%s"\n    end\n' \
                "${processor%:*}" "${url:-file://$out}/$file" "$(sha256 "$file" | cut -d' ' -f1)"
        done
        echo '  end'
    done
}

make_index() {
    cd "$out"
    shopt -s nullglob
    version=$(printf '%s\n' pagi-*.tar.gz | sed -E 's/^pagi-(.*)-(linux|macos)-.*/\1/' | sort -u)
    [[ $version && $version != *$'\n'* ]] || fail "$out must hold the archives of exactly one version"
    local home=${url:-file://$out}
    fill "$templates/install.sh" URL "$url" >install.sh
    chmod +x install.sh
    fill "$templates/install.ps1" URL "$url" >install.ps1
    fill "$templates/pagi.rb.in" VERSION "$version" HOMEPAGE "${home%/releases/*}" DOWNLOADS "$(downloads)" >pagi.rb
    sha256 pagi-*.tar.gz pagi_*.deb install.sh install.ps1 pagi.rb >SHA256SUMS
    printf '%s\n' "$out"/*
}

# The address is written into code of three languages.
[[ $url != *[!A-Za-z0-9:/._~%+-]* ]] || fail "percent-encode the special characters in PAGI_RELEASE_URL"
mkdir -p "$out"
out=$(cd "$out" && pwd)
case $* in
    '') make_packages ;;
    --index) ;;
    *) fail "usage: scripts/package.sh [--index]" ;;
esac
make_index
