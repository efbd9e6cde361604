package storagexml

import (
	"errors"
	"testing"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

// The answers are written by hand.
func TestFinishMirror(t *testing.T) {
	monitor := Monitor(func(command string) (string, error) {
		switch command {
		case `{"execute":"query-block-jobs"}`:
			return `{"return":[{"device":"copy-vdaa-1","ready":true},{"device":"copy-vda-2","ready":true},
				{"device":"copy-vdb-3","ready":false}]}`, nil
		case `{"execute":"block-job-cancel","arguments":{"device":"copy-vda-2"}}`,
			`{"execute":"block-job-cancel","arguments":{"device":"copy-vdb-3"}}`:
			return `{"return":{}}`, nil
		}
		return `{"error":{"class":"DeviceNotActive"}}`, nil
	})
	if err := monitor.FinishMirror("vda"); err != nil {
		t.Error(err)
	}
	for dev, why := range map[string]string{"vdaa": "has just failed", "vdb": "isn't ready", "vdc": "is gone"} {
		if err := monitor.FinishMirror(dev); !errors.Is(err, hypervisor.ErrAborted) {
			t.Errorf("a mirror that %s: got %v", why, err)
		}
	}
}
