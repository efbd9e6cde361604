package libvirt

import (
	"bytes"
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	golibvirt "github.com/digitalocean/go-libvirt"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/reply"
)

const (
	procSecretDefine   = 142
	procListNetworks   = 283
	procListInterfaces = 284
)

// countProcedures are the procedures by which CheckSubdriver asks each subdriver.
var countProcedures = map[hypervisor.Subdriver]uint32{
	hypervisor.SubdriverStorage: 84, hypervisor.SubdriverSecret: 139, hypervisor.SubdriverNetwork: 52,
	hypervisor.SubdriverInterface: 126, hypervisor.SubdriverNWFilter: 178, hypervisor.SubdriverNodeDev: 111,
}

// These answers of modular daemons aren't recorded. We wrote them from libvirt's virnetclient.c and virnetsocket.c, and
// gave them no text.
var (
	socketClosed  = reply.Error{Code: golibvirt.ErrInternalError, Domain: reply.FromRPC}
	endOfFile     = reply.Error{Code: golibvirt.ErrSystemError, Domain: reply.FromRPC, Errno: reply.EIO}
	socketMissing = reply.Error{Code: golibvirt.ErrSystemError, Domain: reply.FromRPC, Errno: reply.ENOENT}
	socketDead    = reply.Error{Code: golibvirt.ErrSystemError, Domain: reply.FromRPC, Errno: reply.ECONNREFUSED}
)

// failingWith returns a handler that answers with an error.
func failingWith(e reply.Error) func(*fakeClient, packet) {
	return func(c *fakeClient, call packet) {
		c.send(call.proc, typeReply, call.serial, statusError, slices.Concat(
			xdrInts(uint32(e.Code), uint32(e.Domain), 1), xdrString(e.Message),
			xdrInts(2, 0, 0, 0, 0, uint32(e.Errno), 0, 0)))
	}
}

// restartDaemon makes procedures fail on the connections that are open now. On later ones they return zeros.
func (f *fakeLibvirtd) restartDaemon(procedures ...uint32) {
	synctest.Wait()
	var stale []*fakeClient
	f.set(func() { stale = slices.Clone(f.clients) })
	for _, procedure := range procedures {
		f.handle(procedure, func(c *fakeClient, call packet) {
			if slices.Contains(stale, c) {
				failingWith(socketClosed)(c, call)
			} else {
				c.reply(call, make([]byte, 32))
			}
		})
	}
}

func TestRepliesAreClassifiedWithoutTheirText(t *testing.T) {
	for answer, want := range map[reply.Error]error{
		{Code: golibvirt.ErrOperationTimeout}:                                            hypervisor.ErrState,
		{Code: golibvirt.ErrOperationTimeout, Domain: reply.FromQEMU}:                    hypervisor.ErrUnknown,
		{Code: golibvirt.ErrAgentCommandTimeout}:                                         hypervisor.ErrUnknown,
		{Code: golibvirt.ErrSystemError, Errno: reply.ENOSPC}:                            hypervisor.ErrNoSpace,
		{Code: golibvirt.ErrSystemError, Errno: reply.EDQUOT}:                            hypervisor.ErrNoSpace,
		{Code: golibvirt.ErrSystemError, Errno: reply.EROFS}:                             hypervisor.ErrRefused,
		{Code: golibvirt.ErrSystemError, Domain: reply.FromLocking, Errno: reply.ENOSPC}: hypervisor.ErrRefused,

		{Code: golibvirt.ErrResourceBusy, Domain: reply.FromLockspace}: hypervisor.ErrLocked,
		{Code: golibvirt.ErrResourceBusy, Domain: reply.FromLocking}:   hypervisor.ErrLocked,
		{Code: golibvirt.ErrRPC, Domain: reply.FromRPC}:                hypervisor.ErrUnsupported,

		// The QEMU driver answers, and has failed to use virtlogd.
		socketMissing: hypervisor.ErrRefused,
		endOfFile:     hypervisor.ErrRefused,
	} {
		bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
			f.handle(procCreate, failingWith(answer))
			if err := h.StartDomain(t.Context(), testID); !errors.Is(err, want) || f.dialled() != 1 {
				t.Errorf("%+v: got %v after %d dials, want %v", answer, err, f.dialled(), want)
			}
		})
	}
}

func TestReadsSurviveARestartedDaemon(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		for subdriver, procedure := range countProcedures {
			f.restartDaemon(procedure)
			before := f.dialled()
			var wait sync.WaitGroup
			for range 5 * callSlots {
				wait.Go(func() { wantError(t, string(subdriver), h.CheckSubdriver(t.Context(), subdriver), nil) })
			}
			wait.Wait()
			if dials := f.dialled() - before; dials != 1 {
				t.Errorf("%s: %d dials", subdriver, dials)
			}
		}
	})
}

func TestChangeThatLosesItsDaemonIsUnknownAndNotRepeated(t *testing.T) {
	for _, answer := range []reply.Error{socketClosed, endOfFile} {
		bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
			var calls atomic.Int32
			f.handle(procSecretDefine, func(c *fakeClient, call packet) { calls.Add(1); failingWith(answer)(c, call) })
			err := h.SetClaim(t.Context(), hypervisor.Claim{Cluster: testID})
			if !errors.Is(err, hypervisor.ErrUnknown) || reply.Is(err) || calls.Load() != 1 || f.dialled() != 2 {
				t.Errorf("%+v: got %v after %d calls and %d dials", answer, err, calls.Load(), f.dialled())
			}
		})
	}
}

func TestRenewalInterruptsNothing(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		events, _ := h.Events(ctx)
		stale, _ := h.supervisor.session(ctx)
		renewed := make(chan struct{})
		f.handle(procCreate, func(c *fakeClient, call packet) { <-renewed; c.reply(call, make([]byte, 24)) })
		f.handle(procDownload, func(c *fakeClient, call packet) {
			c.reply(call, nil)
			<-renewed
			c.send(call.proc, typeStream, call.serial, statusContinue, nil)
		})
		var wait sync.WaitGroup
		wait.Go(func() { wantError(t, "start", h.StartDomain(ctx, testID), nil) })
		wait.Go(func() {
			wantError(t, "download", h.withOwnSession(ctx, closeOnCancel, func(s *session) error {
				return s.rpc.StorageVolDownload(golibvirt.StorageVol{}, new(bytes.Buffer), 0, 0, 0)
			}), nil)
		})
		f.restartDaemon(countProcedures[hypervisor.SubdriverSecret])
		wantError(t, "read", h.CheckSubdriver(ctx, hypervisor.SubdriverSecret), nil)
		synctest.Wait()
		close(renewed)
		wait.Wait()
		for event := range events {
			if event.Kind == hypervisor.EventLost {
				t.Error("the host was reported lost")
			}
		}
		fresh, _ := h.supervisor.session(t.Context())
		if stale.conn.Err() == nil || !fresh.listening.Load() {
			t.Error("the stale session is open, or the new one gets no events")
		}
	})
}

func TestCrashingDaemonCausesFewDials(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		f.handle(countProcedures[hypervisor.SubdriverStorage], failingWith(endOfFile))
		for range 600 {
			err := h.CheckSubdriver(t.Context(), hypervisor.SubdriverStorage)
			if hypervisor.FailedSubdriver(err) != hypervisor.SubdriverStorage {
				t.Errorf("got %v", err)
			}
			time.Sleep(time.Second)
		}
		if dials := f.dialled(); dials < 10 || dials > 1+renewalBurst+10 {
			t.Errorf("%d dials in ten minutes", dials)
		}
		f.restartDaemon(countProcedures[hypervisor.SubdriverSecret])
		wantError(t, "another daemon", h.CheckSubdriver(t.Context(), hypervisor.SubdriverSecret), nil)
	})
}

func TestProxyThatHasLostTheQEMUDaemon(t *testing.T) {
	bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
		f.restartDaemon(procCreate, procLibVersion)
		wantError(t, "start", h.StartDomain(t.Context(), testID), hypervisor.ErrUnknown)
		wantError(t, "start again", h.StartDomain(t.Context(), testID), nil)

		f.restartDaemon(procCreate, procLibVersion)
		time.Sleep(time.Minute)
		wantError(t, "start after a heartbeat", h.StartDomain(t.Context(), testID), nil)

		f.handle(procOpen, failingWith(socketMissing))
		f.restartDaemon(procCreate, procLibVersion)
		time.Sleep(time.Minute)
		err := h.StartDomain(t.Context(), testID)
		if !errors.Is(err, hypervisor.ErrUnreachable) || hypervisor.FailedSubdriver(err) != hypervisor.SubdriverQEMU {
			t.Errorf("while it stays down: %v", err)
		}
	})
}

func TestMissingSubdrivers(t *testing.T) {
	for _, answer := range []reply.Error{socketMissing, socketDead, {Code: golibvirt.ErrNoSupport}} {
		bubble(t, Options{}, func(t *testing.T, f *fakeLibvirtd, h *host) {
			for subdriver, procedure := range countProcedures {
				f.handle(procedure, failingWith(answer))
				err := h.CheckSubdriver(t.Context(), subdriver)
				if hypervisor.FailedSubdriver(err) != subdriver || !errors.Is(err, hypervisor.ErrUnsupported) {
					t.Errorf("%s, %+v: got %v", subdriver, answer, err)
				}
			}
			const procPoolByPath = 391
			for _, procedure := range []uint32{
				procListInterfaces, procListNetworks, procFiltersListed, procPoolByPath,
			} {
				f.handle(procedure, failingWith(answer))
			}
			_, err := h.GetVolume(t.Context(), hypervisor.Pool{Path: "/pool"}, "disk")
			if errors.Is(err, hypervisor.ErrNotFound) || hypervisor.FailedSubdriver(err) == "" {
				t.Errorf("%+v: a missing daemon passes for a missing disk: %v", answer, err)
			}
			wantError(t, "remove filters", h.undefineFilters(t.Context(), testID, nil), nil)
			survey, err := h.SurveyNetworks(t.Context())
			if err != nil || !survey.UnlistedBridges || len(survey.Unavailable) != 3 || f.dialled() != 1 {
				t.Errorf("%+v: got %+v, %v after %d dials", answer, survey, err, f.dialled())
			}
		})
	}
}
