package specdir

import (
	"testing"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/fixture"
)

func TestMain(m *testing.M) { fixture.Main(m, RunChild) }
