package clients

import (
	"os"
	"testing"

	"github.com/novaplan/novaplan/internal/test/cloudtest"
)

func TestMain(m *testing.M) { os.Exit(cloudtest.Main(m)) }
