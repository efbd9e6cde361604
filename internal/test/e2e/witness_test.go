//go:build lab

package e2e

import (
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/digitalocean/go-libvirt"
	"github.com/digitalocean/go-libvirt/socket/dialers"

	"github.com/novaplan/novaplan/internal/test/labtest"
)

// witness continuously polls every libvirtd for running domains, over sockets that partitions don't affect.
type witness struct {
	hosts []*watched
	stop  chan struct{}
	ended sync.WaitGroup

	mu      sync.Mutex
	looks   int // rounds in which every host answered
	guests  int // the most that were seen at once
	doubled []string
}

type watched struct {
	name, socket string
	wire         net.Conn         // nil: not connected
	conn         *libvirt.Libvirt // uses wire
}

// watch begins to watch a lab; the test fails when a domain is ever seen to run on two hosts.
func watch(t *testing.T, lab *labtest.Lab) *witness {
	w := &witness{stop: make(chan struct{})}
	for _, h := range lab.Hosts {
		w.hosts = append(w.hosts, &watched{name: h.Name, socket: h.Socket})
	}
	w.ended.Go(w.watch)
	t.Cleanup(func() {
		close(w.stop)
		w.ended.Wait()
		for _, h := range w.hosts {
			h.leave()
		}
		if w.looks == 0 || w.guests == 0 {
			t.Errorf("nobody looked for doubled guests: %d looks at all hosts, at most %d guests seen",
				w.looks, w.guests)
		}
		t.Logf("looked %d times for doubled guests, at most %d at once", w.looks, w.guests)
		for _, d := range w.doubled {
			t.Errorf("runs twice: %s", d)
		}
	})
	return w
}

func (w *witness) watch() {
	again := time.NewTicker(250 * time.Millisecond)
	defer again.Stop()
	for {
		// A guest that migrates between the queries of two hosts is seen twice. It can't migrate back as fast, so a
		// second round rules that out.
		if first := w.look(); len(first) > 0 {
			second := w.look()
			twice := slices.DeleteFunc(first, func(d string) bool { return !slices.Contains(second, d) })
			if len(twice) > 0 {
				w.mu.Lock()
				w.doubled = append(w.doubled, fmt.Sprintf("%v: %v", time.Now().Format(time.TimeOnly), twice))
				w.mu.Unlock()
			}
		}
		select {
		case <-again.C:
		case <-w.stop:
			return
		}
	}
}

// look returns the domains that run on several hosts, with the hosts.
func (w *witness) look() (several []string) {
	where := map[string][]string{}
	complete := true
	for _, h := range w.hosts {
		names, err := h.running()
		complete = complete && err == nil
		for _, name := range names {
			where[name] = append(where[name], h.name)
		}
	}
	if complete {
		w.looks++
	}
	w.guests = max(w.guests, len(where))
	for name, hosts := range where {
		if len(hosts) > 1 {
			several = append(several, name+" on "+strings.Join(hosts, ", "))
		}
	}
	slices.Sort(several)
	return several
}

// answerWithin is the timeout for listing a host's running domains.
const answerWithin = 10 * time.Second

// running lists the domains that run on a host.
func (h *watched) running() (names []string, err error) {
	if h.wire == nil {
		h.wire, err = net.DialTimeout("unix", h.socket, answerWithin)
		if err != nil {
			h.wire = nil
			return nil, err
		}
		h.conn = libvirt.NewWithDialer(dialers.NewAlreadyConnected(h.wire))
	}
	wire := h.wire
	defer time.AfterFunc(answerWithin, func() { _ = wire.Close() }).Stop()
	if !h.conn.IsConnected() {
		err = h.conn.ConnectToURI("qemu:///system")
	}
	var domains []libvirt.Domain
	if err == nil {
		domains, _, err = h.conn.ConnectListAllDomains(1, libvirt.ConnectListDomainsRunning)
	}
	if err != nil {
		h.leave()
		return nil, err
	}
	for _, d := range domains {
		names = append(names, d.Name)
	}
	return names, nil
}

// leave ends the connection, if there is one.
func (h *watched) leave() {
	if h.wire != nil {
		_ = h.wire.Close()
		h.wire, h.conn = nil, nil
	}
}

// none fails the test when a guest was seen twice so far.
func (w *witness) none(t *testing.T) {
	t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, d := range w.doubled {
		t.Errorf("runs twice: %s", d)
	}
	w.doubled = nil
}
