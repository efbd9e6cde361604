package cluster

import (
	"testing"

	"github.com/novaplan/novaplan/cluster/state"
)

func TestTheLogKeepsFewerOfLargeEntries(t *testing.T) {
	if n := entriesToKeep(200, 200*state.MaxChunk); n*state.MaxChunk != maxTrailingBytes {
		t.Errorf("%d chunks are kept", n)
	}
	if n := min(entriesToKeep(9000, 9000*2000), entriesToKeep(0, 0)); n < trailingLogs {
		t.Errorf("%d ordinary entries are kept", n)
	}
}
