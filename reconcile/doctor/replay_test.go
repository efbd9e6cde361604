package doctor_test

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"strings"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/dial"
)

// The procedures that a replayed daemon knows, by libvirt's numbers.
const (
	procOpen, procType, procVersion, procCapabilities            = 1, 3, 4, 7
	procCreateDomain, procSupportsFeature                        = 10, 60
	procPoolXML, procFindSecret, procLibVersion                  = 88, 147, 157
	procCountFilters, procCreateSnapshot, procDomainCapabilities = 178, 185, 342
)

// replayedDaemon speaks libvirt's protocol. It answers with its three documents, and with results written here after
// libvirt's source. Every other call succeeds with an empty result.
type replayedDaemon struct {
	capabilities, domainCapabilities, pool string

	libvirt, qemu int
	modular       bool
	lacksFilters  bool
	deniesDisks   bool // QEMU can't open any disk
	ignoresDisks  bool // the start of a guest with a disk is never answered
	ahead         time.Duration
}

func (d *replayedDaemon) dial(_ context.Context, e dial.Endpoint) (net.Conn, error) {
	ours, theirs := net.Pipe()
	driver, _, _ := strings.Cut(e.Remote, ":") // virt-ssh-helper connects to this driver's daemon.
	go d.serve(theirs, driver)
	return ours, nil
}

func (d *replayedDaemon) serve(conn net.Conn, driver string) {
	defer conn.Close()
	passedOn := false
	for {
		var head struct{ Size, Program, Version, Procedure, Type, Serial, Status uint32 }
		if binary.Read(conn, binary.BigEndian, &head) != nil {
			return
		}
		args := make([]byte, int(head.Size)-binary.Size(head))
		if _, err := io.ReadFull(conn, args); err != nil {
			return
		}
		if head.Procedure == procOpen {
			passedOn = d.modular && !bytes.Contains(args, []byte(driver+":"))
		}
		if d.ignoresDisks && head.Procedure == procCreateDomain && bytes.Contains(args, []byte("<disk")) {
			continue
		}
		body := d.result(head.Procedure)
		if refusal := d.refusal(head.Procedure, args); refusal != nil {
			body, head.Status = refusal, 1
		} else if head.Procedure == procSupportsFeature && passedOn {
			body = xdr(1)
		}
		body = append(body, make([]byte, 256)...) // Zeros decode as any empty value.
		head.Size, head.Type = uint32(binary.Size(head)+len(body)), 1
		packet, _ := binary.Append(nil, binary.BigEndian, head)
		if _, err := conn.Write(append(packet, body...)); err != nil {
			return
		}
	}
}

func (d *replayedDaemon) result(procedure uint32) []byte {
	switch procedure {
	case procType:
		return xdr("QEMU")
	case procVersion:
		return xdr(0, d.qemu)
	case procLibVersion:
		return xdr(0, d.libvirt)
	case procCapabilities:
		return xdr(d.capabilities)
	case procDomainCapabilities:
		return xdr(d.domainCapabilities)
	case procPoolXML:
		return xdr(d.pool)
	case procCreateSnapshot:
		return xdr(fmt.Sprint(time.Now().Add(d.ahead).Unix()))
	}
	return nil
}

func (d *replayedDaemon) refusal(procedure uint32, args []byte) []byte {
	const internalError, noSupport, systemError, noSecret = 1, 3, 38, 66
	const fromRPC, fromQEMU, enoent = 7, 10, 2
	refuse := func(code, domain, errno int) []byte { return xdr(code, domain, 1, "nein", 2, 0, 0, 0, 0, errno) }
	switch {
	case procedure == procFindSecret:
		return refuse(noSecret, 0, 0)
	case procedure == procCountFilters && d.lacksFilters && d.modular:
		return refuse(systemError, fromRPC, enoent)
	case procedure == procCountFilters && d.lacksFilters:
		return refuse(noSupport, 0, 0)
	case procedure == procCreateDomain && d.deniesDisks && bytes.Contains(args, []byte("<disk")):
		return refuse(internalError, fromQEMU, 0)
	}
	return nil
}

// xdr encodes 32-bit numbers and strings.
func xdr(values ...any) (out []byte) {
	for _, value := range values {
		switch v := value.(type) {
		case int:
			out = binary.BigEndian.AppendUint32(out, uint32(v))
		case string:
			out = append(binary.BigEndian.AppendUint32(out, uint32(len(v))), v...)
			out = append(out, make([]byte, -len(v)&3)...)
		}
	}
	return out
}
