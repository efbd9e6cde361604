package roll

import "testing"

func TestAddressOf(t *testing.T) {
	for uri, want := range map[string]string{
		"qemu+ssh://root@kvm1.example.org:2222/system": "kvm1.example.org",
		"qemu+tls://[2001:db8::1]/system":              "2001:db8::1",
		"qemu:///system":                               "",
		"qemu+tcp://localhost:16510/system":            "",
		"qemu+ssh://127.0.0.1:2201/system":             "",
	} {
		if got := addressOf(uri); got != want {
			t.Errorf("%s: got %q, want %q", uri, got, want)
		}
	}
}
