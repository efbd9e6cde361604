package connect

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
)

func TestAddressWithoutAPort(t *testing.T) {
	for address, want := range map[string]string{
		"127.0.0.1": "127.0.0.1:8440", "https://alpha.example.org/": "https://alpha.example.org:8440",
		"[fd00::1]":      "[fd00::1]:8440",
		"127.0.0.1:8440": "", "https://alpha:8440": "", "data/sock": "", "unix:sock": "",
	} {
		err := ExplainDialError(syscall.ECONNREFUSED, &client.Remote{Addresses: []string{address}})
		var e *wire.Error
		if !errors.As(err, &e) {
			t.Fatal(err)
		}
		if got := strings.Join(e.Detail, " "); strings.Contains(got, "names no port") != (want != "") ||
			!strings.Contains(got, want) {
			t.Errorf("%s: got %s, want %s", address, got, want)
		}
	}
}
