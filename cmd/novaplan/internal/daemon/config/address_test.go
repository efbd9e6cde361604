package config

import (
	"strings"
	"testing"
)

func TestServerAddresses(t *testing.T) {
	for _, tc := range []struct{ address, listens, called string }{
		{"10.0.0.1:8440", "", ""},
		{"[fd00::1]:8440", "", ""},
		{"[fe80::1%eth0]:8440", "", ""},
		{"controller-1.example.org:8440", "", ""},
		{"localhost:0", "", "no port"},
		{":8440", "", "neither"},
		{"0.0.0.0:8440", "", "one server"},
		{"[::]:8440", "", "one server"},
		{"10.0.0.1", "no port", "no port"},
		{"10.0.0.1:", "no port", "no port"},
		{"10.0.0.1:84400", "no port", "no port"},
		{"10.0.0.1:https", "no port", "no port"},
		{"10.0.0.1:-1", "no port", "no port"},
		{"10.0.0.256:8440", "neither", "neither"},
		{"my server:8440", "neither", "neither"},
		{"fd00::1", "[fd00::1]:8440", "[fd00::1]:8440"},
		{"fd00::1:8440", "[fd00::1]:8440", "[fd00::1]:8440"},
		{"fd00::1:84400", "[fd00::1]:84400", "[fd00::1]:84400"},
		{"https://10.0.0.1:8440", "https://", "https://"},
	} {
		for want, got := range map[string]string{
			tc.listens: listenProblem(tc.address), tc.called: dialProblem(tc.address),
		} {
			if (want == "") != (got == "") || !strings.Contains(got, want) {
				t.Errorf("%s: %q, want %q", tc.address, got, want)
			}
		}
	}
}
