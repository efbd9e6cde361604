package state_test

import (
	"testing"

	"github.com/novaplan/novaplan/internal/tooltest"
)

func TestMain(m *testing.M) { tooltest.RunWithLessGC(m) }
