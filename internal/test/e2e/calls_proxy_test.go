//go:build lab

package e2e

import (
	"bufio"
	endian "encoding/binary"
	"io"
	"net"
	"sync"
	"testing"
	"time"
)

// These are numbers of procedures in libvirt's protocol.
const (
	callDomainXML = 14
	callScanPool  = 83
	callVolumeXML = 99
	callVersion   = 157
)

// callCount is what has passed through a callMeter.
type callCount struct {
	all         int
	inARow      int // the longest chain of calls to one host in which each was sent after the answer to the last
	byProcedure map[uint32]int
}

// withoutHeartbeats leaves out the calls whose number depends on how long a command takes.
func (c callCount) withoutHeartbeats() int { return c.all - c.byProcedure[callVersion] }

// callMeter counts and delays the calls to some hosts.
type callMeter struct {
	mu        sync.Mutex
	count     callCount
	answered  map[string]int // by host, the longest chain that has been answered
	roundTrip time.Duration
}

// reset returns the count so far, and starts a new one with the given delay.
func (m *callMeter) reset(roundTrip time.Duration) callCount {
	m.mu.Lock()
	defer m.mu.Unlock()
	count := m.count
	m.count, m.answered, m.roundTrip = callCount{byProcedure: map[uint32]int{}}, map[string]int{}, roundTrip
	return count
}

// listen returns an address on loopback that leads to a libvirtd.
func (m *callMeter) listen(t *testing.T, host string) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for near, err := listener.Accept(); err == nil; near, err = listener.Accept() {
			far, err := net.Dial("tcp", host)
			if err != nil {
				near.Close()
				continue
			}
			chains := map[uint32]int{} // by serial
			go m.relay(host, chains, near, far)
			go m.relay(host, chains, far, near)
		}
	}()
	return listener.Addr().String()
}

func (m *callMeter) relay(host string, chains map[uint32]int, from, to net.Conn) {
	type packet struct {
		data  []byte
		due   time.Time
		chain int // of the call that it answers
	}
	queue := make(chan packet, 256)
	defer close(queue)
	go func() {
		defer to.Close()
		for p := range queue {
			time.Sleep(time.Until(p.due))
			m.mu.Lock()
			m.answered[host], m.count.inARow = max(m.answered[host], p.chain), max(m.count.inARow, p.chain)
			m.mu.Unlock()
			_, _ = to.Write(p.data)
		}
	}()
	for r := bufio.NewReader(from); ; {
		length, err := r.Peek(4)
		if err != nil {
			return
		}
		p := packet{data: make([]byte, endian.BigEndian.Uint32(length))}
		if _, err := io.ReadFull(r, p.data); err != nil {
			return
		}
		word := func(i int) uint32 { return endian.BigEndian.Uint32(p.data[4*i:]) }
		m.mu.Lock()
		switch procedure, kind, serial := word(3), word(4), word(5); kind {
		case 0: // a call
			m.count.all++
			m.count.byProcedure[procedure]++
			chains[serial] = m.answered[host] + 1
		case 1: // a reply
			p.chain = chains[serial]
		}
		p.due = time.Now().Add(m.roundTrip / 2)
		m.mu.Unlock()
		queue <- p
	}
}
