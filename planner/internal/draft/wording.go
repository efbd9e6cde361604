package draft

import (
	"fmt"
	"strconv"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// SizeArguments returns the arguments with which an instance writes a size itself.
func SizeArguments(s state.Size) []string {
	arguments := []string{fmt.Sprint("vcpus = ", s.VCPUs), fmt.Sprintf("ram = %q", spec.MiB(s.MemoryMiB).Written())}
	if s.DiskMiB > 0 {
		arguments = append(arguments, fmt.Sprintf("disk = %q", spec.MiB(s.DiskMiB).Written()))
	}
	return arguments
}

// At formats a source position as " (file:line)", or as "" if it is unknown.
func At(s spec.Source) string {
	if s.File == "" {
		return ""
	}
	if s.Line == 0 { // The source is not a file but, for example, "-var drain".
		return " (" + s.File + ")"
	}
	return " (" + s.File + ":" + strconv.Itoa(s.Line) + ")"
}

// RestartDetail is in the line of a resize that shuts its guest down by itself.
const RestartDetail = "its guest is shut down for that, and started again"
