package libvirt

import "testing"

func TestLoopbackPeers(t *testing.T) {
	for host, want := range map[string]bool{
		"localhost": true, "LocalHost.localdomain": true, "kvm2.localhost": true, "127.0.1.1": true, "[::1]": true,
		"kvm2": false, "localhosting.example": false, "192.0.2.1": false, "[2001:db8::1]": false,
	} {
		peer, err := parsePeer("qemu+ssh://" + host + ":2222/system")
		if got := isLoopback(peer.Host); err != nil || got != want {
			t.Errorf("%s: got %t, %v, want %t", host, got, err, want)
		}
	}
}
