package transfer

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec"
)

var (
	folder = hypervisor.Pool{Path: "/p"}
	group  = hypervisor.Pool{Path: "/dev/vg"}
)

// bench is an operation on simulated hosts, without a runner.
type bench struct {
	testing.TB
	Env
	world           *sim.World
	steps, warnings []string
	compared        hypervisor.SendProgress      // how the hosts say that they have compared
	sent            func(hypervisor.SendRequest) // follows each send; may be nil
}

func newBench(t *testing.T) *bench {
	b := &bench{TB: t, world: sim.New(sim.Options{})}
	t.Cleanup(func() { b.world.Close() })
	b.Env = Env{
		State: func() state.State { return state.State{Level: state.Level} }, Routes: b, Copier: "copier",
		Host: func(_ context.Context, a spec.Address) (hypervisor.Host, error) {
			h, err := b.world.OpenAs("test", hypervisor.Target{Name: a.Short(), URI: "sim://" + a.Short()})
			return samplingHost{h, b}, err
		},
		Pool: func(ctx context.Context, a spec.Address, p hypervisor.Pool) (hypervisor.Host, error) {
			h, err := b.Host(ctx, a)
			if err == nil {
				_, err = h.EnsurePool(ctx, p)
			}
			return h, err
		},
		Create: func(ctx context.Context, at disk.Ref, like hypervisor.Volume) error {
			h, err := b.Pool(ctx, at.Host, at.Pool)
			if err == nil {
				_, err = at.Create(ctx, h, like.Format, like.Bytes)
			}
			return err
		},
		Commit: func(_ context.Context, step string) error {
			if !slices.Contains(b.steps, step) { // like the record
				b.steps = append(b.steps, step)
			}
			return nil
		},
		Steps: func(prefixes ...string) (all []string) {
			for _, step := range b.steps {
				if rest, ok := strings.CutPrefix(step, prefixes[0]); ok {
					all = append(all, rest)
				}
			}
			return all
		},
		Progress: func(string) disk.Progress { return func(int64, int64) {} },
		Warn:     func(message string, _ ...any) { b.warnings = append(b.warnings, message) },
	}
	return b
}

func (b *bench) Find(_ context.Context, _, to spec.Address) (hypervisor.SendRequest, error) {
	return hypervisor.SendRequest{Dest: hypervisor.Target{Name: to.Short(), URI: "sim://" + to.Short()}}, nil
}

func (b *bench) Forget(_, _ spec.Address) {}

// samplingHost ends each copy with the report that its bench has.
type samplingHost struct {
	hypervisor.Host
	b *bench
}

func (h samplingHost) CopyVolume(
	ctx context.Context, uuid string, c hypervisor.VolumeCopy, progress func(hypervisor.SendProgress),
) error {
	defer progress(h.b.compared)
	return h.Host.CopyVolume(ctx, uuid, c, progress)
}

func (h samplingHost) SendVolume(
	ctx context.Context, uuid string, req hypervisor.SendRequest, progress func(hypervisor.SendProgress),
) error {
	defer progress(h.b.compared)
	if h.b.sent != nil {
		defer h.b.sent(req)
	}
	return h.Host.SendVolume(ctx, uuid, req, progress)
}

// request creates a qcow2 file on host a, and returns the request that copies it.
func (b *bench) request(host spec.Address, pool hypervisor.Pool) Request {
	at := disk.Named("host.a", folder, "source")
	err := b.Create(b.Context(), at, hypervisor.Volume{Format: "qcow2", Bytes: 4 * mib})
	if err != nil && !errors.Is(err, hypervisor.ErrExists) {
		b.Fatal(err)
	}
	f, err := b.describe(b.Context(), at)
	if err != nil {
		b.Fatal(err)
	}
	return Request{
		From: Volume(at, f.Volume), To: disk.Named(host, pool, "copy"), Format: disk.TraitsOf(pool).Format, Create: b.Create,
	}
}

func (b *bench) wantFiles(host string, want ...string) {
	b.Helper()
	volumes, err := b.world.OpenDirect(host).ListVolumes(b.Context(), folder)
	var got []string
	for _, v := range volumes {
		got = append(got, v.Name)
	}
	if err != nil || !slices.Equal(got, want) {
		b.Errorf("%s has %q (%v), want %q", host, got, err, want)
	}
}

func (b *bench) wantWarning(text string) {
	b.Helper()
	if len(b.warnings) != 1 || !strings.Contains(b.warnings[0], text) {
		b.Errorf("got the warnings %q, want one with %q", b.warnings, text)
	}
}

func TestEveryCopyOnHostsWarnsOfSamples(t *testing.T) {
	for _, host := range []spec.Address{"host.a", "host.b"} {
		for _, exact := range []bool{false, true} {
			b := newBench(t)
			req := b.request(host, folder)
			b.compared.Sampling, req.Exact = true, exact
			if err := b.Run(t.Context(), req); err != nil {
				t.Fatal(err)
			}
			b.wantWarning("only samples of the copy of source are compared")
		}
	}
}

func TestCopyWithoutComparisonWarns(t *testing.T) {
	b := newBench(t)
	b.compared.Uncompared = true
	if err := b.Run(t.Context(), b.request("host.a", folder)); err != nil {
		t.Fatal(err)
	}
	b.wantWarning("the copy of source isn't compared")
}

func TestLargeLogicalVolumeIsNotTakenForFull(t *testing.T) {
	b := newBench(t)
	req, at := b.request("host.a", folder), disk.Named("host.a", group, "large")
	if err := b.Create(t.Context(), at, hypervisor.Volume{Format: "raw", Bytes: 4 * mib}); err != nil {
		t.Fatal(err)
	}
	req.From = Volume(at, hypervisor.Volume{Format: "raw", Bytes: 1 << 50})
	if err := (&transfer{Env: &b.Env, Request: req, route: Choose(req.facts())}).checkRoom(t.Context()); err != nil {
		t.Error(err)
	}
}

func TestRefusedSendIsRelayed(t *testing.T) {
	for host, why := range map[spec.Address]string{"host.a": "a can't copy it", "host.b": "a can't send it to b"} {
		b := newBench(t)
		req := b.request(host, folder)
		req.Exact = true
		b.world.Inject(sim.Fault{Kind: sim.Fail, Method: "SendVolume"})
		if err := b.Run(t.Context(), req); err != nil {
			t.Fatal(err)
		}
		b.wantWarning("source goes through the controller, because " + why)
	}
}

// A copier may still write to the target of such a send, so only a later try may relay.
func TestUnansweredSendsAreGivenUp(t *testing.T) {
	b := newBench(t)
	b.world.Inject(sim.Fault{Kind: sim.Fail, Method: "SendVolume", Err: hypervisor.ErrUnknown})
	for try := range maxFailedSends + 1 {
		req := b.request("host.b", folder)
		if try > 0 { // An adopted disk has the same name in each try.
			req.Create = nil
		}
		if err := b.Run(t.Context(), req); errors.Is(err, hypervisor.ErrUnknown) != (try < maxFailedSends) {
			t.Fatalf("try %d: %v", try, err)
		}
	}
	b.wantWarning("3 copies were begun in vain")
}

func TestNothingIsCreatedWithoutRoom(t *testing.T) {
	for _, pool := range []hypervisor.Pool{folder, group} { // A logical volume needs a temporary file.
		b := newBench(t)
		req := b.request("host.b", pool)
		if _, err := b.Pool(t.Context(), "host.b", folder); err != nil {
			t.Fatal(err)
		}
		b.world.SetPoolFull("b", folder.Path, true)
		b.world.SetPoolFull("b", state.DefaultPool, true)
		req.Create = func(context.Context, disk.Ref, hypervisor.Volume) error { return errors.New("it was created") }
		if err := b.Run(t.Context(), req); !errors.Is(err, hypervisor.ErrNoSpace) {
			t.Errorf("into %s: %v", pool.Path, err)
		}
	}
}

func TestLaterRunDeletesTemporaryFiles(t *testing.T) {
	b := newBench(t)
	req := b.request("host.b", folder)
	req.Format = "raw"
	b.world.Inject(sim.Fault{Kind: sim.Fail, Method: "CopyVolume"})
	b.world.Inject(sim.Fault{Kind: sim.Fail, Method: "DeleteVolume"})
	if err := b.Run(t.Context(), req); !errors.Is(err, hypervisor.ErrRefused) {
		t.Fatal(err)
	}
	b.wantWarning("may be left on b")
	b.world.ClearFaults("")
	b.CleanUp(t.Context())
	b.wantFiles("a", "source")
	b.wantFiles("b", "copy")
}

// The steps are those of 8f62e9a8.
func TestCleanUpReadsStoredSteps(t *testing.T) {
	b := newBench(t)
	for _, name := range []string{"np-x.layer", "disk"} {
		if err := b.Create(t.Context(), disk.Named("host.a", folder, name), hypervisor.Volume{Format: "qcow2"}); err != nil {
			t.Fatal(err)
		}
		b.steps = append(b.steps, `converting {"host":"host.a","pool":{"path":"/p"},"name":"`+name+`"}`)
	}
	b.CleanUp(t.Context())
	b.wantFiles("a", "disk")
}

func TestSourceMustHaveItsDigest(t *testing.T) {
	for _, host := range []spec.Address{"host.a", "host.b"} {
		for _, algorithm := range []Algorithm{SHA256, Pieces} {
			b := newBench(t)
			req := b.request(host, folder)
			read, err := b.Read(t.Context(), req.From.Files[0].At, algorithm)
			if err != nil {
				t.Fatal(err)
			}
			for i, c := range []struct {
				file, digest string
				want         error
			}{{"source", read.Digest, nil}, {"source", string(algorithm) + "0", ErrChanged}, {"gone", read.Digest, ErrGone}} {
				req.From.Files[0].At.Name, req.From.Digest, req.To.Name = c.file, c.digest, "copy"+strings.Repeat("x", i)
				if err := b.Run(t.Context(), req); !errors.Is(err, c.want) {
					t.Errorf("to %s, %+v: %v", host, c, err)
				}
			}
			if warned := len(b.warnings) > 0; warned != (algorithm == SHA256) {
				t.Errorf("to %s with %s: %q", host, algorithm, b.warnings)
			}
		}
	}
}

// TestCopyIsCheckedAgainstTheDigestOfItsSource: the driver compares nothing then, so a spoilt copy must be found here.
func TestCopyIsCheckedAgainstTheDigestOfItsSource(t *testing.T) {
	for _, host := range []spec.Address{"host.a", "host.b"} {
		b := newBench(t)
		req := b.request(host, folder)
		want, err := b.Read(t.Context(), req.From.Files[0].At, Pieces)
		if err != nil {
			t.Fatal(err)
		}
		req.From.Digest, req.Exact = want.Digest, true
		b.sent = func(sent hypervisor.SendRequest) {
			err := b.world.OpenDirect(host.Short()).UploadVolume(
				t.Context(), folder, sent.To, strings.NewReader("?"), 1, nil)
			if err != nil || !sent.CallerVerifies {
				t.Errorf("to %s, the driver was to compare too, or the copy wasn't spoilt: %v", host, err)
			}
		}
		if err := b.Run(t.Context(), req); err != nil {
			t.Fatal(err)
		}
		b.wantWarning("the copy has another checksum")
		if got, err := b.Read(t.Context(), req.To, Pieces); err != nil || got.Digest != want.Digest {
			t.Errorf("to %s, the copy has the digest %s: %v", host, got.Digest, err)
		}
	}
}
