//go:build lab

package e2e

import (
	"context"
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// secured declares a guest that listens on two ports, one of which its security group opens. It connects to this
// machine from both its own address and a spoofed one.
const secured = `
security_group "web" {
  ingress {
    protocol = "tcp"
    ports    = [80]
  }
}

instance "web" {
  flavor           = flavor.tiny
  image            = image.linux
  pool             = pool.shared
  trash_retention  = "0s"
  shutdown_timeout = "1s"
  security_groups  = [security_group.web]
  user_data        = <<-EOT
    #!/bin/sh
    httpd -p 80 -h /
    httpd -p 8080 -h /
    echo serving >/dev/console
    ip addr add %[1]s.251/24 dev eth0
    while sleep 1; do
      for from in %[1]s.251 %[1]s.150; do
        ip route replace %[1]s.1 dev eth0 src $from
        nc -w 1 %[2]s </dev/null
      done
    done &
  EOT
  nic {
    network  = network.lan
    fixed_ip = "%[1]s.150"
  }
}
`

// TestSecurityGroups: only traffic that a rule allows gets through, also after a live migration. A changed rule applies
// to the running guest.
func TestSecurityGroups(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newFleet(t, "")
	calls, err := net.Listen("tcp", f.lab.Gateway+":0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { calls.Close() })
	_, port, _ := net.SplitHostPort(calls.Addr().String())
	f.use("e2e", "12", fmt.Sprintf(secured, f.subnet(), f.lab.Gateway+" "+port))
	f.drain("2")
	f.apply()
	const web = "instance.web"
	f.hears(f.log(web), "serving")
	before := f.ticks(web)
	f.passes("80", "8080")
	for range 3 { // each is preceded by an attempt from the spoofed address
		if from := f.caller(calls); from != f.subnet()+".150" {
			t.Errorf("it spoke to us as %s", from)
		}
	}

	f.drain("1")
	f.apply()
	f.settled()
	f.passes("80", "8080")
	for _, h := range f.lab.Hosts {
		if has := strings.Contains(f.lab.Virsh(h.Name, "nwfilter-list"),
			" np-"); has != (h.Name == f.instance(web).HostName) {
			t.Errorf("%s has a network filter of ours: %t", h.Name, has)
		}
	}

	f.edit("instances.np.hcl", "[80]", "[8080]")
	f.apply()
	f.passes("8080", "80")
	f.edit("instances.np.hcl", "  nic {", "  nic {\n    port_security = false")
	f.apply()
	f.settled()
	for f.caller(calls) != f.subnet()+".251" {
	}
	f.ranOn(before)
	f.run("destroy", "-auto-approve").ok()
	for _, h := range f.lab.Hosts {
		if list := f.lab.Virsh(h.Name, "nwfilter-list"); strings.Contains(list, " np-") {
			t.Errorf("%s keeps a network filter:\n%s", h.Name, list)
		}
	}
}

// passes fails the test unless one port is reachable and the other isn't. A connection to the closed port must still be
// pending after later ones to the open port have succeeded.
func (f *fleet) passes(open, closed string) {
	f.t.Helper()
	ctx, cancel := context.WithCancel(within(f.t))
	defer cancel()
	let := make(chan error, 1)
	go func() { let <- f.knock(ctx, closed) }()
	for range 5 {
		if err := f.knock(within(f.t), open); err != nil {
			f.t.Fatalf("port %s: %v", open, err)
		}
	}
	select {
	case err := <-let:
		f.t.Errorf("port %s answers: %v", closed, err)
	default:
	}
}

func (f *fleet) knock(ctx context.Context, port string) error {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", f.subnet()+".150:"+port)
	if err != nil {
		return err
	}
	return conn.Close()
}

// caller accepts a connection and returns its remote address.
func (f *fleet) caller(calls net.Listener) string {
	f.t.Helper()
	if deadline, ok := within(f.t).Deadline(); ok {
		_ = calls.(*net.TCPListener).SetDeadline(deadline)
	}
	conn, err := calls.Accept()
	if err != nil {
		f.t.Fatal(err)
	}
	defer conn.Close()
	host, _, _ := net.SplitHostPort(conn.RemoteAddr().String())
	return host
}

// TestDoctorReadsBridgeSettings: libvirt shows none of these settings, and guests start without them.
func TestDoctorReadsBridgeSettings(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 1, `
security_group "web" {}
network "tagged" {
  bridge         = "br0"
  vlan_filtering = true
}`)
	f.lab.Exec("kvm1", "sh", "-c", "modprobe br_netfilter; echo 0 >/proc/sys/net/bridge/bridge-nf-call-ip6tables")
	r := f.run("doctor").exits(1).says("off: IPv6 traffic may bypass", "off: tagged traffic may bypass",
		"ip link set br0 type bridge vlan_filtering 1", "needs libvirt 11")
	r.neverSays("IPv4 traffic may bypass")
}
