package onboard

import "testing"

func TestURIOf(t *testing.T) {
	for name, want := range map[string]string{
		"kvm1": "qemu+ssh://kvm1/system", "root@kvm1:2222": "qemu+ssh://root@kvm1:2222/system",
		"root@fd00::1": "qemu+ssh://root@[fd00::1]/system", "local": "qemu:///system",
		"qemu+tls://kvm1/system": "qemu+tls://kvm1/system",
	} {
		if got := uriOf(name); got != want {
			t.Errorf("%s is %s, want %s", name, got, want)
		}
	}
}
