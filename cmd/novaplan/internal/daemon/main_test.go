package daemon

import (
	"testing"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/fixture"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/specdir"
)

func TestMain(m *testing.M) { fixture.Main(m, specdir.RunChild) }
