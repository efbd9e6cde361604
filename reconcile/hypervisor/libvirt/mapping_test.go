package libvirt

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	golibvirt "github.com/digitalocean/go-libvirt"
	"github.com/google/go-cmp/cmp"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/rpcconn"
)

func TestSentinel(t *testing.T) {
	reply := func(code golibvirt.ErrorNumber, words string) error {
		return fmt.Errorf("wrapped: %w", golibvirt.Error{Code: uint32(code), Message: words})
	}
	cases := []struct {
		err  error
		kind callKind
		want error
	}{
		{reply(golibvirt.ErrNoDomain, ""), changeCall, hypervisor.ErrNotFound},
		{reply(golibvirt.ErrNoStorageVol, ""), readCall, hypervisor.ErrNotFound},
		{reply(golibvirt.ErrStorageVolExist, ""), changeCall, hypervisor.ErrExists},
		{reply(golibvirt.ErrOperationInvalid, "domain is already running"), changeCall, hypervisor.ErrState},
		{reply(golibvirt.ErrOperationAborted, ""), changeCall, hypervisor.ErrAborted},
		{reply(golibvirt.ErrNoSupport, ""), changeCall, hypervisor.ErrUnsupported},
		{reply(golibvirt.ErrInternalError, "qemu unexpectedly closed the monitor"), changeCall, hypervisor.ErrRefused},
		{golibvirt.ErrUnsupported, changeCall, hypervisor.ErrUnsupported},
		{&rpcconn.NotSentError{Err: errors.New("x")}, changeCall, hypervisor.ErrUnreachable},
		{&lostError{errors.New("x")}, changeCall, hypervisor.ErrUnknown},
		{&lostError{errors.New("x")}, readCall, hypervisor.ErrUnreachable},
		{errors.New("an answer that can't be decoded"), changeCall, hypervisor.ErrUnknown},
		{fmt.Errorf("%w: ours", hypervisor.ErrClaimed), changeCall, hypervisor.ErrClaimed},
	}
	for _, c := range cases {
		if got := sentinelFor(c.err, c.kind); got != c.want {
			t.Errorf("%v (kind %d): got %v, want %v", c.err, c.kind, got, c.want)
		}
	}
}

func TestClaimRoundTrip(t *testing.T) {
	claim := hypervisor.Claim{Cluster: testID, Fleet: `<prod> & "ü"`, Epoch: 1<<64 - 1, Endpoint: "https://a?b&c"}
	text, err := claimXML(claim)
	if err != nil {
		t.Fatal(err)
	}
	got, err := parseClaim(text)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(claim, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestSecretMadeByHandStillIsAClaim(t *testing.T) {
	got, err := parseClaim(`<secret><uuid>` + testID + `</uuid><description>hands off</description></secret>`)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(hypervisor.Claim{Cluster: testID}, got); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
}

func TestPoolDefinitionFollowsFromThePath(t *testing.T) {
	one, again, other := poolDefinition("/srv/a & b"), poolDefinition("/srv/a & b"), poolDefinition("/srv/c")
	if one != again || one == other {
		t.Errorf("%s\n%s\n%s", one, again, other)
	}
	if !strings.Contains(one, "<path>/srv/a &amp; b</path>") || !strings.Contains(one, "<name>np-") {
		t.Errorf("got %s", one)
	}
}

func TestJobOf(t *testing.T) {
	param := func(name string, value any) golibvirt.TypedParam {
		return golibvirt.TypedParam{Field: name, Value: golibvirt.TypedParamValue{I: value}}
	}
	got := parseJob(typedParams{
		param("operation", int32(5)), param("data_total", uint64(100)), param("data_processed", uint64(60)),
		param("data_remaining", uint64(40)), param("memory_bps", uint64(7)), param("disk_bps", uint64(3)),
		param("memory_dirty_rate", uint64(2)), param("memory_page_size", uint64(4096)),
		param("time_elapsed", uint64(1500)), param("downtime", uint64(24)), param("memory_total", uint64(90)),
		param("auto_converge_throttle", int32(30)),
	})
	want := domainJob{operation: golibvirt.DomainJobOperationStrMigrationOut}
	want.progress = hypervisor.JobProgress{
		BytesTotal: 100, BytesDone: 60, BytesRemaining: 40, BytesPerSecond: 10, DirtyRate: 8192, ElapsedMs: 1500,
		DowntimeMs: 24, Phase: hypervisor.CopyingMemory, Throttle: 30,
	}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(domainJob{})); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	got = parseJob(typedParams{ // as libvirt tells of a backup
		param("operation", int32(9)), param("time_elapsed", uint64(2000)),
		param("disk_total", uint64(100)), param("disk_processed", uint64(60)), param("disk_remaining", uint64(40)),
	})
	want = domainJob{operation: golibvirt.DomainJobOperationStrBackup}
	want.progress = hypervisor.JobProgress{
		BytesTotal: 100, BytesDone: 60, BytesRemaining: 40, BytesPerSecond: 30, ElapsedMs: 2000,
	}
	if diff := cmp.Diff(want, got, cmp.AllowUnexported(domainJob{})); diff != "" {
		t.Errorf("a backup: -want +got:\n%s", diff)
	}
}

func TestPower(t *testing.T) {
	cases := []struct {
		state  golibvirt.DomainState
		reason int32
		saved  bool
		power  hypervisor.Power
		why    string
	}{
		{golibvirt.DomainRunning, 1, false, hypervisor.PowerRunning, ""},
		{golibvirt.DomainBlocked, 0, false, hypervisor.PowerRunning, ""},
		{golibvirt.DomainShutdown, 0, false, hypervisor.PowerRunning, ""}, // on its way, but there
		{golibvirt.DomainPaused, 1, false, hypervisor.PowerPaused, "user"},
		{golibvirt.DomainPaused, 5, false, hypervisor.PowerPaused, "ioerror"},
		{golibvirt.DomainPaused, 99, false, hypervisor.PowerPaused, "unknown"},
		{golibvirt.DomainCrashed, 1, false, hypervisor.PowerPaused, "crashed"}, // kept by on_crash=preserve
		{golibvirt.DomainPmsuspended, 0, false, hypervisor.PowerPaused, "pmsuspended"},
		{golibvirt.DomainShutoff, 1, false, hypervisor.PowerOff, ""},
		{golibvirt.DomainShutoff, 5, true, hypervisor.PowerSaved, ""},
		{golibvirt.DomainShutoff, 3, false, hypervisor.PowerCrashed, ""},
	}
	for _, c := range cases {
		state := domainState{c.state, c.reason}
		power, why := state.power(c.saved)
		if power != c.power || why != c.why {
			t.Errorf("%+v: got %s %q, want %s %q", state, power, why, c.power, c.why)
		}
		if state.isActive() != power.Active() {
			t.Errorf("%+v: active %t, but %s says %t", state, state.isActive(), power, power.Active())
		}
	}
}

// An aborted migration is said to be so once, with libvirt's reason.
func TestAbortIsSaidOnce(t *testing.T) {
	h := &host{name: "kvm1"}
	for words, want := range map[string]string{
		"operation aborted: canceled by client": "host kvm1: migrate: operation aborted: canceled by client",
		"abgebrochen":                           "host kvm1: migrate: abgebrochen",
	} {
		libvirtErr := golibvirt.Error{Code: uint32(golibvirt.ErrOperationAborted), Message: words}
		for _, err := range []error{libvirtErr, fmt.Errorf("%w: %w", hypervisor.ErrAborted, libvirtErr)} {
			if got := h.failChange("migrate", err); got.Error() != want || !errors.Is(got, hypervisor.ErrAborted) {
				t.Errorf("got %q, want %q", got, want)
			}
		}
	}
}
