# The .deb and the .rpm. dist.sh sets the variables.
name: highlander
version: ${VERSION}
arch: ${ARCH}
section: admin
maintainer: ${MAINTAINER}
license: MIT
description: |-
  run a program on exactly one host of a cluster
  Every host starts the same program through highlander. One runs it, and another
  takes over when that host stops or fails.

scripts:
  postinstall: packaging/postinstall.sh
  preremove: packaging/preremove.sh
  postremove: packaging/postremove.sh

# For useradd.
overrides:
  deb:
    depends: [passwd]
  rpm:
    depends: [/usr/sbin/useradd]

umask: 0o022
contents:
  - {src: "${FILES}/highlander", dst: /usr/bin/highlander, expand: true, file_info: {mode: 0755}}
  - {src: packaging/highlander@.service, dst: /usr/lib/systemd/system/highlander@.service, file_info: {mode: 0644}}
  - {src: packaging/highlander-cron@.service, dst: /usr/lib/systemd/system/highlander-cron@.service, file_info: {mode: 0644}}
  - {src: packaging/needrestart.conf, dst: /etc/needrestart/conf.d/highlander.conf, type: config|noreplace, file_info: {mode: 0644}}
  - {dst: /etc/highlander, type: dir}
  - {src: packaging/example-cron.env, dst: /etc/highlander/example-cron.env, type: config|noreplace, file_info: {mode: 0644}}
  - {src: packaging/example.env, dst: /etc/highlander/example.env, type: config|noreplace, file_info: {mode: 0644}}
  - {src: "${FILES}/man/*.1.gz", dst: /usr/share/man/man1/, expand: true}
  - {src: "${FILES}/completions/highlander.bash", dst: /usr/share/bash-completion/completions/highlander, expand: true}
  - {src: "${FILES}/completions/highlander.fish", dst: /usr/share/fish/vendor_completions.d/highlander.fish, expand: true}
  - {src: "${FILES}/completions/highlander.zsh", dst: /usr/share/zsh/vendor-completions/_highlander, expand: true, packager: deb}
  - {src: "${FILES}/completions/highlander.zsh", dst: /usr/share/zsh/site-functions/_highlander, expand: true, packager: rpm}
  - {src: "${FILES}/LICENSE", dst: /usr/share/doc/highlander/copyright, expand: true, packager: deb}
  - {src: "${FILES}/LICENSE", dst: /usr/share/licenses/highlander/LICENSE, expand: true, packager: rpm, type: license}
