# What one does with this repository. `make help` lists it.

.DEFAULT_GOAL := help
.PHONY: help needs needs-lab install build static dist demo lab test test-hosts test-clusters test-operator test-features test-machine test-rest conformance lint docs bench mutate explore
.NOTPARALLEL:

CARGO ?= cargo
SHELL := scripts/shell.sh

help: ## list the targets
	@awk -F ':.*## ' '/^[a-z-]+:.*## / { printf "  make %-13s %s\n", $$1, $$2 }' $(MAKEFILE_LIST)

needs: ## install what is needed (Debian, as root), or say what is missing
	@scripts/needs.sh

needs-lab:
	@scripts/needs.sh lab

# Not in the development shell, whose libraries are deleted by Nix's next garbage collection.
install: SHELL := /bin/sh
install: ## build and install nix8s; PREFIX=DIRECTORY says where, MACHINES=aarch64 adds an architecture
	@scripts/install.sh

build: needs ## build the release binary
	$(CARGO) build --release --locked --package nix8s

static: needs ## programs for every Linux, linked with musl, in target/static
	@scripts/static.sh target/static

dist: needs ## what a release offers, in target/dist: archive, Debian package and image, with the static program
	@scripts/dist.sh

# Not the release binary: optimising it takes far longer than the demo.
demo: needs ## from nothing to a running cluster, an update and a removal, in the simulated world
	$(CARGO) build --locked --package nix8s
	@scripts/demo.sh "$$(scripts/target-directory.sh)/debug/nix8s"

lab: needs-lab ## a cluster to try things on, in namespaces of this computer (as root): DISTRIBUTION=k3s or kubeadm
	$(CARGO) run --locked --quiet --bin nix8s-lab -- --$(or $(DISTRIBUTION),k3s) cp1 cp2 cp3 w1 w2

# Each test below names its file and the whole workspace: with --package, Cargo would choose other features and compile everything again.
test: needs ## every test that needs neither root nor hosts
	NIX8S_LAB=off $(CARGO) test --workspace --locked
	@echo "Not run here: what needs hosts (make test-hosts) or Kubernetes (make test-clusters)."

# `make test` runs the network boot tests that need no lab.
test-hosts: needs-lab ## tests on hosts with a real systemd, sshd and Nix, and with real DHCP and TFTP clients (as root)
	$(CARGO) test --workspace --locked --test end --test hosts --test toy -- --test-threads=3
	$(CARGO) test --workspace --locked --test boot -- neighbours::

# xtask/src/rest/jobs.rs has these two groups too.
# The life of a cluster on either distribution, and its faults: files in crates/nix8s/tests/clusters.
SCENARIOS := life:: faults:: small::
# These tests compare durations, or run Kubernetes in an emulated machine, so each of them needs both processors.
ALONE := speed:: virtual_machine:: availability::

test-clusters: needs-lab ## tests on real k3s and kubeadm (as root); ALL=1 adds all scenarios of a cluster's life
	$(CARGO) run --locked --quiet --bin nix8s-lab -- --make $(if $(ALL),all)
	$(CARGO) test --workspace --locked --test kubernetes --test objects
	$(CARGO) test --workspace --locked --test clusters -- --test-threads=2
	$(CARGO) test --workspace --locked --test operator -- --test-threads=6
	$(if $(ALL),$(CARGO) test --workspace --locked --test clusters -- --test-threads=2 --ignored $(SCENARIOS))

test-operator: needs-lab ## the operator in pods of a real cluster keeps another one (as root)
	$(CARGO) run --locked --quiet --bin nix8s-lab -- --make
	$(CARGO) test --workspace --locked --test operator -- --ignored pod::

test-features: needs-lab ## long tests of single features on real clusters, such as backups, and benchmarks (as root)
	$(CARGO) run --locked --quiet --bin nix8s-lab -- --make all
	$(CARGO) test --workspace --locked --test boot --test operator --test clusters --test evictions --test many_pods -- --test-threads=2 --ignored \
	  $(addprefix --skip=,$(SCENARIOS) $(ALONE) conformance:: pod:: in_the_lab)
	$(CARGO) test --workspace --locked --test clusters -- --test-threads=1 --ignored $(ALONE)

NEED_CHECKOUTS = : $(foreach name,NIXPKGS DISKO FLAKE_PARTS NIXOS_ANYWHERE,"$${NIX8S_$(name):?name a checkout: see development/lab.md}")

conformance: needs-lab ## the conformance tests of Kubernetes, which continue where they stopped; DISTRIBUTION=k3s and FOCUS=TEXT select (as root)
	@$(NEED_CHECKOUTS)
	$(CARGO) test --workspace --locked --test clusters -- --ignored --nocapture --exact conformance::$(or $(DISTRIBUTION),kubeadm)

test-machine: needs-lab ## docs/getting-started/install.md with the real nixos-anywhere, on five containers and on servers in QEMU (as root; development/lab.md)
	@$(NEED_CHECKOUTS)
	PREFIX=target/installed scripts/install.sh
	NIX8S_BINARY=$(CURDIR)/target/installed/bin/nix8s $(CARGO) test --workspace --locked --test guide -- --test-threads=1 --ignored

test-rest: needs-lab ## what .ci/run leaves out, the stalest tests first (as root); MINUTES=N limits the time, and PARTS=NAME selects a part
	@$(NEED_CHECKOUTS)
	$(CARGO) run --locked --quiet --bin nix8s-lab -- --make all
	PREFIX=target/installed scripts/install.sh
	NIX8S_BINARY=$(CURDIR)/target/installed/bin/nix8s $(CARGO) xtask rest $(if $(MINUTES),--minutes $(MINUTES)) $(PARTS)

lint: needs ## formatting, clippy, tidy; shellcheck, actionlint, nixfmt, deadnix and cargo-deny where they are installed
	$(CARGO) fmt --all --check
	$(CARGO) clippy --workspace --all-targets --all-features --locked -- -D warnings
	$(CARGO) xtask tidy
	@if command -v shellcheck >/dev/null; then set -x; \
	  shellcheck scripts/*.sh .ci/run .ci/setup crates/nix8s-core/src/tool/on_node/*.sh crates/nix8s-lab/src/*/*.sh crates/nix8s-lab/go/*.sh crates/nix8s-lab/go/*/*.sh \
	    crates/nix8s/tests/clusters/site/*.sh crates/nix8s/tests/guide/*.sh nix/access/*.sh nix/disko/*.sh nix/nixos/cards.sh nix/distributions/kubeadm/*.sh; \
	else echo "SKIPPED shellcheck: it is not installed (Debian: apt-get install shellcheck)"; fi
	@if command -v nixfmt >/dev/null && command -v deadnix >/dev/null; then set -x; \
	  find nix flake.nix -name '*.nix' -exec nixfmt --check {} + && deadnix --fail nix flake.nix; \
	else echo "SKIPPED nixfmt, deadnix: they are not installed (cargo install nixfmt_rs deadnix)"; fi
	@if command -v actionlint >/dev/null; then set -x; \
	  actionlint .github/workflows/*.yml templates/*/.github/workflows/*.yaml; \
	else echo "SKIPPED actionlint: it is not installed (https://github.com/rhysd/actionlint)"; fi
	@scripts/deny.sh

docs: needs ## make a book of docs/ in target/book/html, with mdBook if it is installed
	$(CARGO) xtask book

bench: needs ## measure the time, memory and size of the binary that `make install` installs
	PREFIX=target/installed scripts/install.sh
	$(CARGO) xtask bench

mutate: needs ## take each rule out of the planner, and earlier fixes out of the binary, and show that this is noticed
	$(CARGO) xtask mutate
	$(CARGO) xtask mutate-fixes

explore: build ## try all pairs of commands, a fault at every step, and SEQUENCES=20000 random sequences on simulated machines
	NIX8S_BINARY="$$(scripts/target-directory.sh)/release/nix8s" NIX8S_EXHAUSTIVE=1 NIX8S_SEQUENCES=$(or $(SEQUENCES),20000) \
	  $(CARGO) test --workspace --locked --test sequences -- --test-threads=1 --nocapture
