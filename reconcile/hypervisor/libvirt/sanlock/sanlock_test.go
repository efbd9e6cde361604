package sanlock

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"strings"
	"testing"
	"time"
)

// sanlock 3.9.5 wrote these: the record of host 1, and a challenge that it had won a second earlier.
var (
	hostBytes = sector("ECAhEgQAAwAQAAAAAAIAAAAAAAAAAAAAAQAAAAAAAAABAAAAAAAAAAEAAAAAAAAAAAAAAAAAAABfX0xJQlZJUlRf" +
		"X0RJU0tTX18A1AAAAACAogn0/38AAIihCfT/fwAAjhX99/9/AAAwMDAwMDAwMC0wMDAwLTQwMDAtODAwMC0wMDAwMDAwMDAwMTEua3Zt" +
		"MQAAAAAAAAA2BQAAAAAAAAAAAAAAAAAAXtkuKwAACgAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=")
	leaseBytes = sector("ECAVBgQABgAQAAAAAAIAANAHAAAAAAAA0AcAAAAAAAABAAAAAAAAAAEAAAAAAAAAAQAQAAAAAABfX0xJQlZJUlRf" +
		"X0RJU0tTX18AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA0ODM2MWY3ZTQ1NTFhYjQ2MWRjMWY3NDNjNWVjNDI0YgAAAAAAAAAA" +
		"AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA6IA1qQAAAAABAAAAAAAAAAEAAAAAAAAANQUAAAAAAAA=")
)

func sector(text string) []byte {
	data := make([]byte, 512)
	base64.StdEncoding.Decode(data, []byte(text))
	return data
}

// scene is a lockspace of two hosts, and a lease that the first has won from the second.
type scene struct{ winner, loser, lease Record }

func newScene(t *testing.T) scene {
	space, err := DecodeLockspace(hostBytes)
	lease, leaseErr := DecodeLease(leaseBytes)
	if err != nil || leaseErr != nil {
		t.Fatal(err, leaseErr)
	}
	s := scene{space[1], space[1], lease}
	s.loser.Owner, s.loser.Timestamp = Owner{2, 5}, 1000
	return s
}

func (s scene) space() Lockspace {
	return Lockspace{s.winner.HostID: s.winner, s.loser.HostID: s.loser}
}

func TestRecords(t *testing.T) {
	s := newScene(t)
	if got := s.winner.Renewal(); got != `1:1:"00000000-0000-4000-8000-000000000011.kvm1":1334` {
		t.Error(got)
	}
	if !bytes.HasPrefix(leaseBytes, s.lease.Encode()) {
		t.Error("the lease isn't encoded as sanlock wrote it")
	}
	if got := LeaseFile("/var/lib/libvirt/images/b"); got != "4f7793dbe2fd543a4d52885be3aeb112" {
		t.Error(got)
	}
	for i := range checksumOffset + 4 {
		damaged := bytes.Clone(leaseBytes)
		damaged[i]++
		if _, err := DecodeLease(damaged); err == nil {
			t.Errorf("damage in byte %d goes unnoticed", i)
		}
	}
	for _, size := range []uint32{0, 512, 4096} {
		data := make([]byte, 3*4096)
		s.winner.SectorBytes = size
		copy(data[size:], s.loser.Encode())
		copy(data, s.winner.Encode())
		if space, err := DecodeLockspace(data); (len(space) == 2) != (size > 0) {
			t.Errorf("sectors of %d: %d hosts, %v", size, len(space), err)
		}
	}
	for id, want := range map[string]bool{
		s.loser.ID(): true, `2:4:"before"`: true,
		`2:5:"elsewhere"`: false, `2:6:""`: false, `3:1:""`: false, "2": false,
	} {
		if _, err := s.space().Find(id); (err == nil) != want {
			t.Errorf("Find(%s): %v", id, err)
		}
	}
}

func TestProvesDead(t *testing.T) {
	before := newScene(t)
	if !before.space().ProvesDead(before.loser, before.lease) {
		t.Error("a real verdict isn't accepted")
	}
	for name, change := range map[string]func(*scene){
		"no lease":               func(s *scene) { s.lease = Record{} },
		"not answered":           func(s *scene) { s.lease = Challenge(s.lease, s.loser.Owner) },
		"challenge lost":         func(s *scene) { s.lease.Grants = 1 },
		"second challenge lost":  func(s *scene) { s.lease.Grants++ },
		"won by the host itself": func(s *scene) { s.lease.Owner, s.lease.Writer = Owner{2, 4}, Owner{2, 4} },
		"another host's clock":   func(s *scene) { s.lease.Writer.HostID = 3 },
		"cached lockspace":       func(s *scene) { s.winner.Timestamp = s.lease.Written },
		"winner isn't there":     func(s *scene) { s.winner.HostID = 3 },
		"renewed":                func(s *scene) { s.loser.Timestamp++ },
		"joined anew":            func(s *scene) { s.loser.Generation++ },
	} {
		s := before
		if change(&s); s.space().ProvesDead(before.loser, s.lease) {
			t.Errorf("%s: taken for a proof", name)
		}
	}
}

func TestMember(t *testing.T) {
	for want, change := range map[string]func(*scene){
		"<nil>":          func(*scene) {},
		"without taking": func(s *scene) { s.lease.Grants = 0 },
		"lost host_id 1": func(s *scene) { s.winner.Generation++ },
		"doesn't renew":  func(s *scene) { s.winner.Timestamp -= 90 },
		"no other host":  func(s *scene) { s.loser = s.winner },
	} {
		s := newScene(t)
		change(&s)
		if _, err := s.space().Member(s.lease); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}

func TestWatch(t *testing.T) {
	var w Watch
	s := newScene(t)
	expect := func(second int64, want bool) {
		t.Helper()
		if w.Note(s.space(), time.Unix(second, 0)); w.IsDue(s.loser, time.Unix(second, 0)) != want {
			t.Errorf("at %d s: want %v", second, want)
		}
	}
	expect(0, false)
	s.loser.Timestamp += 500 // The time counts from the renewal, not from when it is seen.
	expect(659, false)
	expect(660, true)
	s.winner.Generation++
	expect(700, false)
	expect(860, true)
	w.SetClock(s.loser, Record{Written: s.loser.Timestamp}, time.Unix(860, 0))
	expect(861, false)
	s.loser.Timestamp = 0
	expect(862, true)
}

func TestUsesWatchdog(t *testing.T) {
	for line, want := range map[string]bool{
		"/usr/sbin/sanlock daemon -w 1 -U root ": true, "sanlock daemon -w 0 -D -w 1 ": true,
		"sanlock daemon ": false, "sanlock daemon -w 0 ": false, "sanlock daemon -w 1 -w 0 ": false,
		"sanlock daemon -e -w 1 ": false, "sanlock client -w 1 ": false, "other daemon -w 1 ": false, "": false,
	} {
		if UsesWatchdog(strings.ReplaceAll(line, " ", "\x00")) != want {
			t.Errorf("%q: want %v", line, want)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(hostBytes)
	f.Add(leaseBytes)
	f.Fuzz(func(t *testing.T, data []byte) {
		UsesWatchdog(string(data))
		space, _ := DecodeLockspace(data)
		for _, host := range space {
			if found, err := space.Find(host.ID()); found != host {
				t.Errorf("%s isn't found: %v", host.ID(), err)
			}
		}
		if lease, err := DecodeLease(data); err == nil {
			if again, err := DecodeLease(lease.Encode()); again != lease {
				t.Errorf("%+v comes back as %+v: %v", lease, again, err)
			}
		}
	})
}
