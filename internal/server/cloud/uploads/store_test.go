package uploads

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/http/httptest"
	"os"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// record is a record that all members of a test share.
type record struct{ now atomic.Pointer[state.State] }

func (r *record) State() state.State               { return *r.now.Load() }
func (*record) Changes() <-chan struct{}           { return nil }
func (*record) Wait(context.Context, uint64) error { return nil }

// refer sets the state at an index, with an image for each digest.
func (r *record) refer(index uint64, digests ...string) {
	var s spec.Spec
	for _, digest := range digests {
		s.Images = append(s.Images, spec.Image{Address: "a/image.x", Location: spec.UploadPrefix + digest})
	}
	r.now.Store(&state.State{Index: index, Level: state.Level, Desired: state.NewDesired(&s)})
}

// threeStores returns the stores of three members with a quota of 100 bytes. Only the listed ones have free space.
func threeStores(t *testing.T, roomy ...int) (r *record, stores [3]*Store) {
	r = &record{}
	r.refer(1)
	var addresses [3]string
	for i := range stores {
		s, err := Open(Options{
			Dir: t.TempDir(), Record: r, Quota: 100, Log: slog.New(slog.DiscardHandler),
			Members: func(context.Context) (all []Member, _ error) {
				for k, address := range addresses {
					all = append(all, Member{Name: address, Address: address, Voter: true, Self: k == i})
				}
				return all, nil
			},
			Dial: func(_ context.Context, address, _ string) (net.Conn, error) { return net.Dial("tcp", address) },
		})
		if err != nil {
			t.Fatal(err)
		}
		s.freeSpace = func(string) (int64, error) { return KeepFree, nil }
		server := httptest.NewServer(s.Handler())
		t.Cleanup(server.Close)
		stores[i], addresses[i] = s, server.Listener.Addr().String()
	}
	for _, i := range roomy {
		stores[i].freeSpace = func(string) (int64, error) { return 2 * KeepFree, nil }
	}
	return r, stores
}

// receive uploads so many bytes to an image.
func receive(t *testing.T, s *Store, image spec.Address, bytes int) (*Upload, error) {
	u, err := s.Begin(image, 0, 0)
	if err != nil {
		return nil, err
	}
	t.Cleanup(u.End)
	return u, u.Receive(strings.NewReader(strings.Repeat("x", bytes)), "raw")
}

// keep uploads a file, refers to it at index 5, and returns its digest with the result of Keep.
func keep(t *testing.T, r *record, s *Store) (string, error) {
	u, err := receive(t, s, "a/image.x", 10)
	if err != nil {
		t.Fatal(err)
	}
	r.refer(5, u.Digest)
	return u.Digest, u.Keep(t.Context())
}

func TestRefusals(t *testing.T) {
	_, stores := threeStores(t, 0)
	for _, c := range []struct {
		store int
		image spec.Address
		want  error
	}{
		{0, "a/image.x", nil}, {0, "a/image.x", ErrBusy}, {0, "a/image.y", ErrQuota}, {0, "b/image.y", nil},
		{1, "a/image.x", ErrNoSpace},
	} {
		if _, err := receive(t, stores[c.store], c.image, 60); !errors.Is(err, c.want) {
			t.Errorf("%v: %v", c, err)
		}
	}
}

func TestKeepNeedsAMajority(t *testing.T) {
	r, stores := threeStores(t, 0)
	if _, err := keep(t, r, stores[0]); !errors.Is(err, ErrNoSpace) {
		t.Errorf("with room on one member: %v", err)
	}
	r, stores = threeStores(t, 0, 2)
	if digest, err := keep(t, r, stores[0]); err != nil || stores[2].Size(digest) != 10 {
		t.Errorf("with room on two members: %v", err)
	}
}

func TestADamagedCopyIsNotTaken(t *testing.T) {
	r, stores := threeStores(t, 0, 1, 2)
	digest, err := keep(t, r, stores[0])
	for _, s := range stores {
		_, fetchErr := s.Path(t.Context(), digest)
		err = errors.Join(err, fetchErr)
	}
	if err = errors.Join(err, os.WriteFile(stores[0].path(digest), []byte("damaged"), 0o600),
		os.Remove(stores[2].path(digest))); err != nil {
		t.Fatal(err)
	}
	if _, err := stores[2].Path(t.Context(), digest); err != nil || stores[2].Size(digest) != 10 {
		t.Errorf("the copy has %d bytes: %v", stores[2].Size(digest), err)
	}
}

func TestAReplayedStateRemovesNothing(t *testing.T) {
	r, stores := threeStores(t, 0, 1)
	digest, err := keep(t, r, stores[0])
	restarted, openErr := Open(stores[0].Options)
	if err = errors.Join(err, openErr); err != nil {
		t.Fatal(err)
	}
	r.refer(4)
	if restarted.sweep(); restarted.Size(digest) == 0 {
		t.Error("a state from before the upload has removed the file")
	}
	r.refer(6)
	if restarted.sweep(); restarted.Size(digest) != 0 {
		t.Error("the file is kept although nothing refers to it")
	}
}
