package main

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
)

// TestCommandsAreFoundByName: each command is in the file of its name, here or in the package of its name.
func TestCommandsAreFoundByName(t *testing.T) {
	for _, cmd := range newRoot(&cli.Context{}).Commands() {
		file := cmd.Name() + ".go"
		_, err := os.Stat(file)
		if err != nil {
			_, err = os.Stat(filepath.Join("internal", cmd.Name(), file))
		}
		if err != nil {
			t.Errorf("%s: %v", cmd.Name(), err)
		}
	}
}
