# Two commands do everything on a fresh Debian 12 machine with Go and git:
#   make demo   installs what it needs, starts three real libvirt hosts, runs the main job on them
#   make test   installs what it needs, runs the first of three tiers of tests; see CONTRIBUTING.md
SHELL   := /bin/bash
VERSION := $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)
COMMIT  := $(shell git rev-parse --short HEAD 2>/dev/null)
LDFLAGS := -s -w -X main.version=$(VERSION) -X main.commit=$(COMMIT)
SOURCES := $(wildcard $(shell git ls-files -co --exclude-standard "*.go" go.mod go.sum internal/server/web/static 2>/dev/null))
# The demo, the checks and the tests share one cheap way to compile, without debug information and without inlining in
# this module, so what one has built the next needn't. All else is fully optimised, also if a test calls make for it.
CHEAP   := -gcflags=all=-dwarf=false '-gcflags=github.com/novaplan/novaplan/...=-l -dwarf=false'
export CGO_ENABLED := 0
export GOFLAGS     := $(filter-out -trimpath $(CHEAP),$(shell go env GOFLAGS)) -trimpath
demo vet lint test test-ci test-all sim mutants judge: GOFLAGS := $(GOFLAGS) $(CHEAP)
vet lint: export GOGC := 400

.PHONY: build deb demo demo-down check vet lint check-web install bench bench-parts bench-backups bench-hosts fuzz sim judge mutants clean help

help: ## this list
	@grep -hE '^[a-z-]+:.*## ' Makefile | sed -E 's/:.*## /\t/' | expand -t 14

build: bin/novaplan ## bin/novaplan

bin/novaplan: $(SOURCES)
	go build -ldflags '$(LDFLAGS)' -o $@ ./cmd/novaplan

deb: build ## the Debian package of novaplan and its server, in bin/
	packaging/build-deb bin/novaplan $(VERSION) bin

.PHONY: release archives compile-platforms test-platforms FORCE
PLATFORMS ?= linux_amd64 linux_arm64 darwin_arm64 darwin_amd64 windows_amd64
NATIVE     = $(shell go env GOOS GOARCH | paste -sd_)
TARGET     = GOOS=$(word 1,$(subst _, ,$*)) GOARCH=$(word 2,$(subst _, ,$*))

release: test-platforms archives ## tests the builds for other platforms under emulation, then packs the archives

archives: $(PLATFORMS:%=bin/cross/%) ## archives for Linux, macOS and Windows with SHA256SUMS, in bin/release/
	rm -rf bin/release
	packaging/build-release $(VERSION) bin/release $^

compile-platforms: build $(addprefix compile/,$(filter-out $(NATIVE),$(PLATFORMS))) ## compiles and links for every platform

# Nobody runs the result, so it isn't optimised.
compile/%: FORCE
	$(TARGET) GOGC=400 go build -gcflags 'all=-N -l -dwarf=false' -ldflags '-s -w' -o /dev/null ./cmd/novaplan

bin/cross/%: FORCE
	$(TARGET) go build -ldflags '$(LDFLAGS)' -o $@/ ./cmd/novaplan

# The arm64 build runs under qemu-user, and the Windows build under Wine.
test-platforms: install-platforms build $(PLATFORMS:%=bin/cross/%)
	GOARCH=arm64 go test -vet=off -exec qemu-aarch64 ./internal/platform
	packaging/try-binary bin/novaplan qemu-aarch64 "$(CURDIR)/bin/cross/linux_arm64/novaplan"
	GOOS=windows GOARCH=amd64 packaging/with-wine go test -vet=off -exec wine ./internal/platform
	packaging/with-wine packaging/try-binary bin/novaplan wine "$(CURDIR)/bin/cross/windows_amd64/novaplan.exe"

demo: ## the main job on three libvirt hosts of this machine (simulated without root)
	GOGC=400 go build -ldflags '$(LDFLAGS)' -o bin/demo/ ./cmd/novaplan
	@examples/demo

demo-down: ## remove the demo's server, hosts and guests
	@examples/demo down

# A test's tier follows from its own code (internal/test/tooltest/gotest). These select within a tier, on the command line.
PART   :=
RUN    :=
FROM   :=
RESUME :=
LIST   :=
GOTEST  = go run ./internal/test/tooltest/gotest -part '$(PART)' -run '$(value RUN)' -resume=$(or $(RESUME),0) -list=$(or $(LIST),0)

.PHONY: test test-ci test-all test-kvm
test: $(if $(LIST),,install) ## unit tests, scenarios, and the main job on real hosts if you are root; CONTRIBUTING.md has its time
	@$(GOTEST) test

test-ci: $(if $(LIST),,install-ci) ## what .ci/run adds: servers, the simulation, a browser, clients, more real hosts, the race detector
	@$(GOTEST) -from '$(or $(FROM),ci)' ci

# If something can't be installed, only the tests that need it fail.
test-all: ## all that runs without whole machines, for hours; takes PART=lab RUN=Ceph FROM=all RESUME=1 LIST=1
	-@$(if $(LIST),,internal/test/tooltest/install all)
	@$(GOTEST) -from '$(FROM)' all

MANUAL = NOVAPLAN_TEST_TIER=manual go test -tags lab -count 1 -v -vet=off -timeout 8h

CHECKS ?= .*
test-kvm: install-lab build ## the package on two whole Debian machines with KVM, AppArmor and NFS; KEEP=name CHECKS='nic|vlan' for parts; needs root
	deb=$$(packaging/build-deb bin/novaplan $(VERSION) "$(CURDIR)/bin") && \
	  $(MANUAL) -run '/^($(CHECKS))$$' ./internal/test/e2e/kvm -deb "$$deb" -keep '$(KEEP)'

check: vet lint check-web ## format, vet, staticcheck; types and lint of the page's scripts

# UNCHECKED names a package to leave out.
CHECKED = $(if $(UNCHECKED),$$(go list -e -tags lab ./... | grep -v '$(UNCHECKED)'),./...)

vet:
	@test -z "$$(gofmt -l $$(git ls-files '*.go'))" || { gofmt -l $$(git ls-files '*.go'); echo 'run gofmt -w on these' >&2; exit 1; }
	go vet -tags lab $(CHECKED)

lint: vet
	go tool staticcheck -tags lab $(CHECKED)

check-web: install-check
	cd internal/server/web && npm run --silent check

install: install-test ## what make test needs; install-ci and install-all serve the slower tiers

install-lab: FORCE
	@examples/lab/lab install all

install-check install-test install-ci install-all install-bench install-platforms: install-%: FORCE
	@internal/test/tooltest/install $*

bench: build install-bench ## whole commands at three sizes, and other schedulers; writes the tables of docs/reference/performance.md
	examples/bench docs/reference/performance.md

bench-parts: ## Go benchmarks of the language, the planner and the record
	go test -run '^$$' -bench . -benchmem ./spec/... ./planner/... ./cluster/state/...

bench-backups: ## status and one night of backups for 2,000 simulated guests, with one night and with a year behind them
	go test -run '^$$' -bench AgedFleet -benchmem -timeout 0 ./internal/server/api

ROUNDS ?= 20
bench-hosts: install-lab ## operations, live migrations and copies on real libvirt hosts against virsh, ROUNDS times; needs root
	$(MANUAL) -run TestFigures ./internal/test/e2e -rounds $(ROUNDS)

# By default Go may spend the whole minute on shortening the first input that reaches new code.
fuzz: ## each fuzz test for a minute
	@failed=; for p in $$(grep -rl --include='*_test.go' '^func Fuzz' . | xargs -rn1 dirname | sort -u); do \
	  for f in $$(grep -h '^func Fuzz' $$p/*_test.go | sed -E 's/func (Fuzz[A-Za-z0-9_]*).*/\1/'); do \
	    echo "$$p $$f"; go test -vet=off -run '^$$' -fuzz "^$$f$$" -fuzztime 60s -fuzzminimizetime 20x $$p || failed+=" $$f"; done; done; \
	[ -z "$$failed" ] || { echo "failed:$$failed" >&2; exit 1; }

sim: ## simulates 30 cluster-hours of faults, or HOURS, with fresh seeds; SEED=n replays one; ORDINARY=1 leaves Go unpatched; REPLICAS=1 and SNAPSHOTS=1 take only seeds with those
	go test ./internal/test/simulation -count 1 -run '^TestSimulation$$' -v -vet=off -timeout 0 -seed $(or $(SEED),0) -hours $(or $(HOURS),0) \
	  $(if $(ORDINARY),-ordinary) $(if $(REPLICAS),-replicas) $(if $(SNAPSHOTS),-snapshots) | grep --line-buffered -vE '^(=== | *--- PASS)'; exit $${PIPESTATUS[0]}

judge: ## judges the history that a failing seed has left, HISTORY=file
	@go run ./internal/test/simulation/judge/rejudge $(HISTORY)

mutants: ## shows that the simulation finds each planted bug
	internal/test/simulation/mutants

clean: ## what was built
	rm -rf bin
