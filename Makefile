# Two commands do everything on a fresh Debian 12 machine with Go and git:
#   make demo   installs what it needs, starts three real libvirt hosts, runs the main job on them
#   make test   installs what it needs, runs all tests but the slower targets
SHELL   := /bin/bash
VERSION := $(shell git describe --tags --always --dirty 2>/dev/null || echo dev)
COMMIT  := $(shell git rev-parse --short HEAD 2>/dev/null)
LDFLAGS := -s -w -X main.version=$(VERSION) -X main.commit=$(COMMIT)
SOURCES := $(wildcard $(shell git ls-files -co --exclude-standard "*.go" go.mod go.sum internal/server/web/static 2>/dev/null))
# One way to compile for everything but the race detector: what one step has built, the next needn't.
export CGO_ENABLED := 0
export GOFLAGS     := $(filter-out -trimpath,$(shell go env GOFLAGS)) -trimpath

PACKAGES   = $(patsubst github.com/novaplan/novaplan%,.%,$(shell go list ./...))
CONCURRENT = $(filter $(PACKAGES),$(shell grep -rlE --include='*.go' '^\s+go |\.Go\b' . | xargs -n1 dirname | sort -u))

.PHONY: build deb demo demo-down test test-fast test-unit test-race test-lab check vet lint install install-lab install-tools bench bench-parts bench-hosts fuzz sim mutants clean help

help: ## this list
	@grep -hE '^[a-z-]+:.*## ' Makefile | sed -E 's/:.*## /\t/' | expand -t 14

build: bin/novaplan ## bin/novaplan

bin/novaplan: $(SOURCES)
	go build -ldflags '$(LDFLAGS)' -o $@ ./cmd/novaplan

deb: build ## the Debian package of novaplan and its server, in bin/
	packaging/build-deb bin/novaplan $(VERSION) bin

.PHONY: release archives compile-platforms test-platforms install-emulators FORCE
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

test-platforms: install-emulators build bin/cross/linux_arm64 bin/cross/windows_amd64 ## the arm64 build under qemu-user, the Windows build under Wine
	GOARCH=arm64 go test -vet=off -exec qemu-aarch64 ./internal/platform
	packaging/try-binary bin/novaplan qemu-aarch64 "$(CURDIR)/bin/cross/linux_arm64/novaplan"
	GOOS=windows GOARCH=amd64 packaging/with-wine go test -vet=off -exec wine ./internal/platform
	packaging/with-wine packaging/try-binary bin/novaplan wine "$(CURDIR)/bin/cross/windows_amd64/novaplan.exe"

install-emulators:
	@hash wine qemu-aarch64 x86_64-w64-mingw32-ld zip 2>/dev/null || { apt-get update -q && DEBIAN_FRONTEND=noninteractive \
	  apt-get install -qy --no-install-recommends wine wine64 qemu-user binutils-mingw-w64-x86-64 zip; }

demo: build ## the main job on three libvirt hosts of this machine (simulated without root)
	@examples/demo

demo-down: ## end the demo's hosts and guests, leave the machine as it was
	@examples/demo down

# gotest prints every skipped test, and repeats only tests with emulated guests. `make check` runs vet, so tests needn't.
GOTEST = NOVAPLAN_TEST_ALL=1 go run ./internal/tooltest/gotest -vet=off
# These packages start first, so that no core is idle at the end.
LONGEST = ./cmd/novaplan ./reconcile ./internal/simulation
RACED   = $(LONGEST) ./reconcile/hypervisor/sim $(CONCURRENT)

# The detector makes this package's own tests five times slower, and the simulation runs its code under it too.
# `make test-race` includes it, and CI runs it after `make test`.
test: export UNRACED = ./reconcile

# The stages must not overlap: Chromium drops its requests whenever a lab adds an interface to the machine.
test: ## browser, real clients, simulation, race detector, real libvirt hosts
	@for stage in install build test-unit test-race test-lab; do \
	  TIMEFORMAT="=== $$stage took %0lR"; time $(MAKE) --no-print-directory $$stage || exit; done; \
	echo "=== make test took $$((SECONDS / 60))m$$((SECONDS % 60))s; make help lists the slower targets"

test-fast: ## a sample that needs no root and no other programs, in a few minutes
	GOGC=400 go test -vet=off -p 3 $(LONGEST) ./...

# Many tests wait for servers, so more packages run than there are cores.
test-unit: ## all tests that need no root, with ten hours of the simulation; after `make install`
	GOGC=400 NOVAPLAN_SIM_HOURS=10 $(GOTEST) -p 4 -timeout 20m -- $(LONGEST) ./internal/clients/tempest ./packaging ./internal/docs ./...

# With -short, long tests take some of their cases. The servers of internal/clients are built without the detector, and
# TestGrowthIsLimited only evaluates huge values. Each process would end a second late unless told otherwise.
test-race: ## the packages that start goroutines, under the race detector
	GOGC=300 GORACE=atexit_sleep_ms=0 CGO_ENABLED=1 $(GOTEST) -race -short -p 4 -parallel 2 -timeout 20m \
	  -skip '^TestGrowthIsLimited$$' -- $(filter-out ./internal/clients $(UNRACED),$(RACED))

# The lab's tests are selected by name, or the other tests of their packages would run again.
LAB_FILES    = $(shell grep -rl --include='*_test.go' '^//go:build lab' .)
tests_in     = $(shell sed -nE 's/^func Test(\w*).*/\1/p' $(1) | paste -sd'|')
LAB_PACKAGES = $(sort $(dir $(LAB_FILES)))
# test-hosts has the tests of other releases, ours too, of hosts with odd settings, and of the lab itself.
RELEASES     = ConformanceOf.*|MixedFleet|.*(OfThree|Between)Releases|.*OnDebian13|InspectSystem|CancelledStreamsLeaveLibvirtdAlive
ODD_HOSTS    = AwkwardStorage|PoolsAsTheyAre|(Migration)?Routes|GermanModularHosts|MissingAndRestartedDrivers|KVM
RARE_HOSTS   = ^Test($(RELEASES)|RollingUpgrade|$(ODD_HOSTS)|$(call tests_in,$(filter ./internal/labtest/%,$(LAB_FILES))))$$
# test-faults has those in which novaplan or a host fails. test-lab keeps a sample: one fencing, and TestKillMatrix's.
KILLED       = Killed.*|Interrupt.*|Cluster|MigrationOutlives.*
FAILED_HOSTS = Libvirtd(Dies|Hangs).*|HeldDomain|MigrationWhose.*|FailedLaunch.*|.*UnreachableHost|CutOffFromCeph
DEAD_HOSTS   = DeadHost|OperationExamples|RestoresOnTheWorstDay
FAULTS       = ^Test($(KILLED)|$(FAILED_HOSTS)|$(DEAD_HOSTS))$$
# These tests of internal/e2e wait for minutes. go test starts parallel tests in no fixed order, and the cores would idle
# if one of them came last, so they get a process of their own.
WAITING      = ^Test(ExamplesOnCeph|ServerKeepsTime|FenceCutOffHost)$$
LAB_GOTEST   = $(GOTEST) -tags lab -count 1 -timeout 60m

# About eight tests at once keep two cores busy. More are slower, because a boot costs more the longer it is stretched.
test-lab: build ## tests on real libvirt hosts with guests that boot; needs root
	@if [ "$$(id -u)" -ne 0 ]; then echo "make test-lab: needs root for network namespaces (sudo make test-lab)" >&2; exit 1; fi
	@$(MAKE) --no-print-directory install-releases install-browser install-clients
	@$(MAKE) --no-print-directory -k -j 2 test-lab-waiting test-lab-busy

.PHONY: test-lab-waiting test-lab-busy test-faults
test-lab-waiting:
	@$(LAB_GOTEST) -parallel 3 -run '$(WAITING)' -- ./internal/e2e

test-lab-busy:
	@$(LAB_GOTEST) -p 2 -parallel 4 -run '^Test($(call tests_in,$(LAB_FILES)))$$' \
	  -skip '$(RARE_HOSTS)|$(FAULTS)|$(WAITING)|FencingUnderFaults' -- ./internal/e2e/ $(LAB_PACKAGES)

test-faults: install-lab ## commands, servers, libvirt and real hosts die, hang or are cut off; needs root
	@$(LAB_GOTEST) -p 2 -parallel 6 -run '$(FAULTS)' -- ./internal/e2e/ $(LAB_PACKAGES)

.PHONY: test-hosts
BACKPORTS ?= 1
test-hosts: install-releases ## tests on odd hosts and other Debian releases, without backports if BACKPORTS is empty; needs root
	@NOVAPLAN_TEST_BACKPORTS=$(BACKPORTS) $(LAB_GOTEST) -p 3 -parallel 1 -run '$(RARE_HOSTS)' -- $(LAB_PACKAGES)

.PHONY: test-fencing
test-fencing: install-lab ## three servers fence hosts while cables, BMCs and leaders fail; needs root
	$(LAB_GOTEST) -parallel 7 -run FencingUnderFaults -- ./internal/e2e

.PHONY: test-tempest test-clients
test-tempest: install-clients ## all of Tempest's tests of Nova's API, with the reason of each that doesn't pass
	NOVAPLAN_TEST_ALL=1 NOVAPLAN_TEST_TEMPEST=1 go test -count 1 -v -vet=off -timeout 30m ./internal/clients/tempest

# Debian has no OpenTofu, so the programs come from conda-forge.
CLIENTS  = $(or $(NOVAPLAN_LAB_ROOT),/var/tmp/novaplan-lab)/clients
PROVIDER = $(CLIENTS)/providers/registry.opentofu.org/terraform-provider-openstack/openstack/3.4.0/$(NATIVE)
test-clients: ## OpenTofu and Ansible apply examples/clients, find nothing to change, and destroy it; needs micromamba
	@[ -x $(CLIENTS)/bin/tofu ] || micromamba create -qy --no-pyc -p $(CLIENTS) --override-channels -c conda-forge \
	  opentofu=1.11 ansible=13 openstacksdk=4
	@[ -x $(PROVIDER)/terraform-provider-openstack ] || GOBIN=$(PROVIDER) go install -gcflags 'github.com/...=-N -l -dwarf=false' -ldflags '-s -w' \
	  github.com/terraform-provider-openstack/terraform-provider-openstack/v3@v3.4.0
	NOVAPLAN_TEST_CLIENTS=$(CLIENTS) $(GOTEST) -count 1 -timeout 20m -run '^TestExamples$$' -- ./internal/clients

.PHONY: test-real-size
test-real-size: install-releases ## adopts and drains guests with thin disks of 4 TiB and more, with a move of over ten minutes; needs root
	NOVAPLAN_TEST_REAL_SIZE=1 go test -tags lab -count 1 -v -vet=off -timeout 1h -run TestDrainAtRealSize ./internal/e2e

.PHONY: test-kvm
CHECKS ?= .*
test-kvm: install-lab build ## the package on two whole Debian machines with KVM, AppArmor and NFS; KEEP=name CHECKS='nic|vlan' for parts; needs root
	deb=$$(packaging/build-deb bin/novaplan $(VERSION) "$(CURDIR)/bin") && NOVAPLAN_TEST_KVM=$$deb NOVAPLAN_TEST_KEEP=$(KEEP) \
	  go test -tags lab -count 1 -v -vet=off -timeout 8h -run 'TestKVM/^($(CHECKS))$$' ./internal/e2e/kvm

.PHONY: test-kills
KILLS ?= .
test-kills: install-lab ## kills each operation on disks in each step, in directories and Ceph, and compares content, or only KILLS=cold/define; needs root
	NOVAPLAN_TEST_KILLS=1 go test -tags lab -count 1 -v -parallel 3 -vet=off -timeout 3h -run 'TestKillMatrix/$(KILLS)' ./internal/e2e

check: vet lint check-web ## format, vet, staticcheck; types and lint of the page's scripts

vet:
	@test -z "$$(gofmt -l $$(git ls-files '*.go'))" || { gofmt -l $$(git ls-files '*.go'); echo 'run gofmt -w on these' >&2; exit 1; }
	go vet -tags lab ./...

lint: vet
	go tool staticcheck -tags lab ./...

.PHONY: check-web install-node install-browser
check-web: internal/server/web/node_modules/.package-lock.json
	cd internal/server/web && npm run --silent check

internal/server/web/node_modules/.package-lock.json: internal/server/web/package-lock.json | install-node
	cd internal/server/web && npm ci

.PHONY: install-api-tools
install-api-tools: examples/api/node_modules/.package-lock.json
	@hash curl jq 2>/dev/null || { apt-get update -q && DEBIAN_FRONTEND=noninteractive \
	  apt-get install -qy --no-install-recommends curl jq; }

examples/api/node_modules/.package-lock.json: examples/api/package-lock.json | install-node
	cd examples/api && npm ci

install-node:
	@hash node npm 2>/dev/null || { apt-get update -q && DEBIAN_FRONTEND=noninteractive \
	  apt-get install -qy --no-install-recommends nodejs npm; }

# The tests put certificates into the browser as people do, with openssl and the tools of NSS.
install-browser: internal/server/web/node_modules/.package-lock.json
	@hash chromium chromium-headless-shell certutil openssl 2>/dev/null || { apt-get update -q && DEBIAN_FRONTEND=noninteractive \
	  apt-get install -qy --no-install-recommends chromium chromium-headless-shell fonts-dejavu-core libnss3-tools openssl; }

install: # one after the other: there is one lock on the machine's packages
	@$(MAKE) --no-print-directory install-lab
	@$(MAKE) --no-print-directory install-releases || echo "make test-lab will try the other Debian releases again" >&2
	@$(MAKE) --no-print-directory install-tools
	@$(MAKE) --no-print-directory install-browser
	@$(MAKE) --no-print-directory install-api-tools
	@$(MAKE) --no-print-directory install-clients

.PHONY: install-clients
install-clients:
	@[ -x /usr/bin/openstack ] && [ -x /usr/bin/aws ] && [ -x /usr/bin/tempest ] || { apt-get update -q && DEBIAN_FRONTEND=noninteractive \
	  apt-get install -qy --no-install-recommends python3-openstackclient awscli tempest; }

install-lab:
	@examples/lab/lab install

.PHONY: install-releases
install-releases: install-lab
	@examples/lab/lab release bullseye trixie

# The race detector needs a C compiler, the benchmarks GNU time, a script that asks a server without our client curl, the test of
# config drives cloud-init, those of alert rules and the dashboard Prometheus, that of SPICE a real client.
install-tools:
	@missing=""; [ -x /usr/bin/python3 ] || missing="python3"; command -v gcc >/dev/null || missing="$$missing gcc libc6-dev"; [ -x /usr/bin/time ] || missing="$$missing time"; command -v curl >/dev/null || missing="$$missing curl"; \
	[ -e /usr/share/bash-completion/bash_completion ] || missing="$$missing bash-completion"; command -v zstd >/dev/null || missing="$$missing zstd"; \
	command -v xz >/dev/null || missing="$$missing xz-utils"; command -v bzip2 >/dev/null || missing="$$missing bzip2"; command -v qemu-img >/dev/null || missing="$$missing qemu-utils"; \
	command -v spicy-screenshot >/dev/null || missing="$$missing spice-client-gtk"; \
	if [ -n "$$missing" ]; then apt-get update -q && DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends $$missing; fi
	@reconcile/disk/testdata/cloud-init fetch
	@packaging/testdata/prometheus fetch
	@spec/hardware/testdata/nova fetch

bench: build install-tools ## whole commands at three sizes, and other schedulers; writes the table of docs/performance.md
	examples/bench docs/performance.md

bench-parts: ## Go benchmarks of the language, the planner and the record
	go test -run '^$$' -bench . -benchmem ./spec/... ./planner/... ./cluster/state/...

ROUNDS ?= 20
bench-hosts: install-lab ## operations, live migrations and copies on real libvirt hosts against virsh, ROUNDS times; needs root
	NOVAPLAN_TEST_FIGURES=$(ROUNDS) go test -tags lab -count 1 -v -vet=off -timeout 6h -run TestFigures ./internal/e2e

fuzz: ## each fuzz test for a minute
	@for p in $$(grep -rl --include='*_test.go' '^func Fuzz' . | xargs -rn1 dirname | sort -u); do \
	  for f in $$(grep -h '^func Fuzz' $$p/*_test.go | sed -E 's/func (Fuzz[A-Za-z0-9_]*).*/\1/'); do \
	    go test -run '^$$' -fuzz "^$$f$$" -fuzztime 60s $$p || exit 1; done; done

HOURS ?= 10
SEED  ?= 1
sim: ## HOURS cluster-hours of trouble in virtual time, from SEED on; about 12 s each
	go test ./internal/simulation -count 1 -run 'Simulation$$' -v -timeout 24h -seed $(SEED) -hours $(HOURS) | grep --line-buffered -v '^=== '; exit $${PIPESTATUS[0]}

mutants: ## shows that the simulation finds each planted bug
	internal/simulation/mutants

clean: ## what was built
	rm -rf bin
