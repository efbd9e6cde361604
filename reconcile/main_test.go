package reconcile_test

import (
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest"
)

func TestMain(m *testing.M) { tooltest.RunWithLessGC(m) }
