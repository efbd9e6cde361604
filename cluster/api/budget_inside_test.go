package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/danielgtaylor/huma/v2"

	"github.com/novaplan/novaplan/cluster/api/auth"
	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// reserve reserves MiB for a new request, and wants that to be refused with a code, or with "" to succeed.
func reserve(t *testing.T, b *budget, role state.Role, name string, mib int64, want string) *reservation {
	t.Helper()
	r := b.reserveFor(auth.Caller{Kind: auth.ByToken, Name: name, Role: role})
	got := ""
	if err := r.grow(mib << 20); err != nil {
		got = AsError(err).Code
	}
	if got != want {
		t.Fatalf("%d MiB for %s %s: %q, want %q", mib, role, name, got, want)
	}
	return r
}

func TestBudgetIsShared(t *testing.T) {
	b := newBudget(1024 << 20)
	reserve(t, b, state.Viewer, "careless", 449, CodeTooLarge)
	reserve(t, b, state.Viewer, "careless", 300, "")
	reserve(t, b, state.Viewer, "careless", 100, CodeTooMany)
	reserve(t, b, state.Viewer, "ci", 148, "")
	reserve(t, b, state.Viewer, "third", 100, CodeOverloaded)
	reserve(t, b, state.Operator, "deploy", 448, "")
	reserve(t, b, state.Viewer, "small", 1, "")
	reserve(t, b, state.Operator, "deploy", 1, "")
}

func TestViewersMakeWayForAnOperator(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBudget(1024 << 20)
		viewer := reserve(t, b, state.Viewer, "careless", 400, "")
		reserve(t, b, state.Operator, "deploy", 800, CodeOverloaded)
		viewer.shrink(0)
		reserve(t, b, state.Viewer, "careless", 400, CodeOverloaded)
		reserve(t, b, state.Operator, "deploy", 800, "").shrink(0)
		<-time.After(makeWay)
		reserve(t, b, state.Viewer, "careless", 400, "")
	})
}

func TestLargeRequestsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBudget(1 << 40)
		callers := 0
		turn := func(role state.Role, mib int64) error {
			callers++
			return reserve(t, b, role, fmt.Sprint(callers), mib, "").awaitTurn(t.Context())
		}
		for range cap(b.viewers.turns) {
			if err := turn(state.Viewer, 20); err != nil {
				t.Fatal(err)
			}
		}
		large, small, operator := turn(state.Viewer, 20), turn(state.Viewer, 1), turn(state.Operator, 20)
		if large == nil || small != nil || operator != nil {
			t.Errorf("a large one: %v; a small one: %v; an operator's: %v", large, small, operator)
		}
	})
}

func TestNoCallerTakesAllTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBudget(1 << 40)
		large := func(name string) *reservation { return reserve(t, b, state.Operator, name, 20, "") }
		first, ctx := large("careless"), t.Context()
		if first.awaitTurn(ctx) != nil || large("careless").awaitTurn(ctx) == nil ||
			large("other").awaitTurn(ctx) != nil {
			t.Fatal("want one turn for each caller")
		}
		time.AfterFunc(time.Second, first.endTurn)
		if err := large("careless").awaitTurn(ctx); err != nil {
			t.Errorf("after its first request has ended: %v", err)
		}
	})
}

type copySealer struct{}

func (copySealer) Seal(plain string) (spec.Secret, error) {
	return spec.Secret{Sealed: []byte(plain)}, nil
}

// overBothVersions runs a test in virtual time, with a server behind a pipe, over HTTP/1.1 and over HTTP/2.
func overBothVersions(t *testing.T, test func(t *testing.T, b *budget, post func(io.Reader) *http.Response)) {
	for _, version := range []string{"HTTP/1.1", "HTTP/2.0"} {
		synctest.Test(t, func(t *testing.T) {
			protocols := new(http.Protocols)
			protocols.SetHTTP1(version == "HTTP/1.1")
			protocols.SetUnencryptedHTTP2(version == "HTTP/2.0")
			h, pipe := New(Ports{Planner: nobody{}, Sealer: copySealer{}}), client.NewPipe()
			server := &http.Server{Handler: h, ConnContext: auth.FromMember, Protocols: protocols}
			go func() { _ = server.Serve(pipe) }()
			c := &http.Client{Transport: &http.Transport{
				Protocols: protocols, HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: pieceSize},
				DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) { return pipe.Dial(ctx) },
			}}
			test(t, h.budget, func(body io.Reader) *http.Response {
				resp, err := c.Post("http://novaplan/v1/seal", "application/json", body)
				if err != nil || resp.Proto != version {
					t.Fatalf("%s: %v, %v", version, resp, err)
				}
				return resp
			})
			_ = server.Close()
			<-time.After(time.Minute) // connections linger
		})
	}
}

func inUse(b *budget) int64 {
	synctest.Wait()
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.writers.used
}

func TestTricklingBodyIsGivenUp(t *testing.T) {
	overBothVersions(t, func(t *testing.T, b *budget, post func(io.Reader) *http.Response) {
		body, send := io.Pipe()
		defer body.Close()
		go func() {
			for _, err := send.Write(make([]byte, 3*pieceSize)); err == nil; _, err = send.Write([]byte{0}) {
				<-time.After(3 * time.Second)
			}
		}()
		resp := post(body)
		defer resp.Body.Close()
		if resp.StatusCode != http.StatusRequestTimeout || inUse(b) != 0 {
			t.Errorf("%s: %s, and %d bytes are in use", resp.Proto, resp.Status, inUse(b))
		}
	})
}

func TestUnreadAnswerIsGivenUp(t *testing.T) {
	overBothVersions(t, func(t *testing.T, b *budget, post func(io.Reader) *http.Response) {
		resp := post(strings.NewReader(`{"texts":["` + strings.Repeat("x", 1<<20) + `"]}`))
		defer resp.Body.Close()
		before := inUse(b)
		<-time.After(2 * pieceWait)
		if before == 0 || inUse(b) != 0 {
			t.Errorf("%s: %d bytes were in use, and %d still are", resp.Proto, before, inUse(b))
		}
	})
}

func TestLongAnswersAreOrdinaryJSON(t *testing.T) {
	for _, v := range []any{
		&wire.Plan{Digest: "<a>", Changes: make([]wire.Change, 100), Operations: make([]wire.Operation, 2)},
		&wire.Status{Hosts: make([]wire.Host, 100), Instances: make([]wire.Instance, 100)},
		wire.Sealed{Secrets: make([]wire.SealedText, 100)},
	} {
		var got, want bytes.Buffer
		err := errors.Join(marshalAnswer(&got, v), huma.DefaultJSONFormat.Marshal(&want, v))
		if err != nil || got.String() != want.String() || !hasLongList(reflect.Indirect(reflect.ValueOf(v))) {
			t.Errorf("%T: %v\n got %.300s\nwant %.300s", v, err, &got, &want)
		}
	}
}

func TestLargeFleetFitsAViewersShare(t *testing.T) {
	s := &spec.Spec{Instances: make([]spec.Instance, 1100)}
	for i := range s.Instances {
		s.Instances[i] = spec.Instance{
			Address: spec.NewAddress("instance", fmt.Sprint("vm", i)), Name: fmt.Sprint("vm", i),
			Flavor: "flavor.small",
			Image:  "image.debian", NICs: make([]spec.NIC, 2), Metadata: map[string]string{"team": "web"},
		}
	}
	_, chunks, err := state.EncodeSpec(s)
	if err != nil {
		t.Fatal(err)
	}
	// A hundredth of 100,000 instances and 10,000 hosts, in a hundredth of the memory.
	r := reserve(t, newBudget(DefaultRequestMemory/100), state.Viewer, "ci", 0, "")
	if err := r.growForSpec(t.Context(), chunks); err != nil {
		t.Error(err)
	}
}

func TestUploadsShareOneRate(t *testing.T) {
	var shared throttle
	now := time.Now()
	first, second := shared.pause(now, uploadRate), shared.pause(now, uploadRate)
	if later := shared.pause(now.Add(time.Hour), uploadRate); second-first != time.Second || later != first {
		t.Errorf("pauses of %s and %s, and an hour later %s", first, second, later)
	}
}
