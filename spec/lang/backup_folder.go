package lang

import (
	"fmt"
	"regexp"
	"runtime"
	"strings"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

// otherPlaces are the names by which other tools, a shell or our own commands mean something else than a subfolder.
var otherPlaces = []struct {
	pattern       func() *regexp.Regexp
	pathOnWindows bool
	advice        string
}{
	{lazy.Regexp(`(?i)^(s3|s3a|b2|gs|https?):|^bucket\.[^/]+$`), false,
		"For S3 storage, declare a bucket block and write bucket = bucket.NAME."},
	{lazy.Regexp(`^pool\.[^/]+$`), false, "For a pool, write pool = pool.NAME, without quotes."},
	{lazy.Regexp(`^[A-Za-z]:[\\/]`), true, "This machine has no drive letters: write a path such as /mnt/backups."},
	{lazy.Regexp(`^(\\\\|//[^/])`), true, mountAdvice},
	{lazy.Regexp(`^[^/\\]+:`), false, mountAdvice},
	{lazy.Regexp(`^(~|\$|%\w+%)`), false, "No shell expands it: write the whole path."},
	{lazy.Regexp(`^\s|\s$`), false, "Remove the space at its beginning or end."},
}

const mountAdvice = "novaplan mounts nothing: mount the share and name that path, or declare it as a pool."

// checkBackupFolder refuses a folder that would silently keep the backups on the controller's own disk.
func checkBackupFolder(a *arg, b *backupBlock) {
	if err := spec.CheckBackupFolder(b.Folder, a.ev.tenant); err != nil {
		a.invalid("%q can't keep backups: %s.", b.Folder, err)
		return
	}
	if a.ev.replay != nil { // A spec that an earlier release has accepted stays applied.
		return
	}
	if err := CheckFolderMeant(b.Folder); err != nil {
		a.invalid("%s.", err)
	}
}

// CheckFolderMeant returns an error if the name of a folder for backups looks like that of another kind of place.
func CheckFolderMeant(folder string) error {
	if advice := adviseOnPlace(folder); advice != "" {
		return fmt.Errorf(
			"%q would be a folder on the machine that runs novaplan. %s If you do mean that folder, write %q",
			folder, advice, plainFolder(folder))
	}
	return nil
}

// LooksLikeOtherPlace reports whether a path looks like a URL, a share, or something that a shell would expand. plain
// is then a name of the same file that has no other meaning.
func LooksLikeOtherPlace(path string) (plain string, does bool) {
	return plainFolder(path), adviseOnPlace(path) != ""
}

func adviseOnPlace(path string) string {
	for _, place := range otherPlaces {
		if !place.pattern().MatchString(path) {
			continue
		}
		if place.pathOnWindows && runtime.GOOS == "windows" {
			break
		}
		return place.advice
	}
	return ""
}

// plainFolder returns a name of the same folder that has no other meaning.
func plainFolder(folder string) string {
	if strings.TrimSpace(folder) != folder {
		folder += "/"
	}
	if strings.HasPrefix(folder, "/") {
		return "/" + strings.TrimLeft(folder, "/")
	}
	return "./" + folder
}
