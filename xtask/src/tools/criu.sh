# Unpacks the CRIU of Debian 13 with its libraries into the current directory, and writes `bin/criu`, which starts it.
set -eu
mirror=$(apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Label: Debian' | head -n 1)
mkdir -p apt/lists/partial apt/archives/partial apt/parts bin
: > apt/status
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror trixie main" > apt/sources.list
apt() {
    apt-get --quiet=2 -o Dir::Etc::SourceList="$PWD/apt/sources.list" -o Dir::Etc::SourceParts="$PWD/apt/parts" \
        -o Dir::State::Lists="$PWD/apt/lists" -o Dir::State::Status="$PWD/apt/status" -o Dir::Cache="$PWD/apt" \
        -o APT::Sandbox::User=root -o Debug::NoLocking=true "$@"
}
apt update
apt install --download-only --no-install-recommends --yes criu
for package in apt/archives/criu_*.deb apt/archives/lib*.deb apt/archives/zlib*.deb; do
    if [ -e "$package" ]; then dpkg-deb --extract "$package" .; fi
done
rm -r apt
cat > bin/criu <<'END'
#!/bin/sh
usr=$(dirname "$0")/../usr
for libraries in "$usr"/lib/*-linux-gnu; do :; done
exec "$libraries"/ld-linux-*.so.? --library-path "$libraries" "$usr/sbin/criu" "$@"
END
chmod +x bin/criu
