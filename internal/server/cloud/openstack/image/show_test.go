package image

import (
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/spec"
)

func TestSparseDigestIsNoHashForClients(t *testing.T) {
	digits := strings.Repeat("1", 52)
	for end, want := range map[string]string{"111111111111": "sha256", spec.SparseMark: ""} {
		if got, _ := strongHash(&cloud.Image{Block: &spec.Image{Digest: "sha256:" + digits + end}}); got != want {
			t.Errorf("a digest that ends with %s has the algorithm %q", end, got)
		}
	}
}
