//! A Git server next to the operator, with the repository ~/flake: over SSH with a key, and over HTTP with a token.

use std::process::Command;
use std::process::Stdio;

use nix8s_lab::Lab;

use crate::Operator;

/// The address over HTTP.
pub const HTTP: &str = "http://10.80.0.2:8418/cgi-bin/git/flake/.git";

/// Creates the Secrets `git-ssh` and `git-http` with kubectl.
pub const CREDENTIALS: &str = r#"
    echo "10.80.0.2 $(cat ~/git/host.pub)" >~/git/known_hosts
    kubectl create secret generic git-ssh --from-file=ssh-privatekey=$HOME/git/user --from-file=known_hosts=$HOME/git/known_hosts
    kubectl create secret generic git-http --from-literal=token=s3cret
"#;

const MAKE: &str = r#"
    mkdir -p ~/git/cgi-bin /run/sshd
    for key in host user; do ssh-keygen -q -t ed25519 -N '' -C '' -f ~/git/$key; done
    printf '#!/bin/sh\nGIT_PROJECT_ROOT=%s GIT_HTTP_EXPORT_ALL=1 exec git http-backend\n' ~ >~/git/cgi-bin/git
    chmod 755 ~/git/cgi-bin/git
    echo /:x-access-token:s3cret >~/git/httpd.conf
    cd ~/flake
    git init --quiet --initial-branch=main
    git config user.name lab
    git config user.email lab@example.com
"#;

const SERVE: &str = r#"
    busybox httpd -p 8418 -h ~/git -c ~/git/httpd.conf
    exec /usr/sbin/sshd -D -f /dev/null -h ~/git/host -o AuthorizedKeysFile=$HOME/git/user.pub -o StrictModes=no -o UsePAM=yes
"#;

/// The address over SSH.
pub fn ssh(lab: &Lab) -> String {
    format!("ssh://root@10.80.0.2{}/flake", lab.home().display())
}

/// Makes ~/flake a repository, and serves it until the value is dropped.
pub fn serve(lab: &Lab) -> Operator {
    run(lab, MAKE);
    let mut serve = lab.operator(Command::new("sh").args(["-euc", SERVE]));
    Operator { process: serve.stdin(Stdio::null()).spawn().unwrap() }
}

/// Commits everything, with a tag.
pub fn tag(lab: &Lab, name: &str) {
    run(lab, &format!("cd ~/flake; git add --all; git commit --quiet --message {name}; git tag {name}"));
}

fn run(lab: &Lab, script: &str) {
    assert!(lab.operator(Command::new("sh").args(["-euc", script])).status().unwrap().success(), "{script}");
}
