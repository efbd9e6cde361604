package wire

import (
	"fmt"
	"net/url"
	"strconv"
	"strings"
)

// BackupsHeader holds a BackupFilter, in a request for a status or for one instance. It is a header because earlier
// releases refuse an unknown parameter. They ignore the header, and so a client must expect more than it asks for.
const BackupsHeader = "Novaplan-Backups"

// MaxBackupsHeader is the most bytes that a server accepts in BackupsHeader.
const MaxBackupsHeader = 8 << 10

// BackupFilter says which backups a response needs to list. The zero value asks for all.
type BackupFilter struct {
	None bool
	// Of limits a status to the guests and volumes that one of these words stands for, with all their backups. A word
	// is a name, an address, which may be that of a block or a module, or the ID of one of the backups.
	Of []string
	// Newest limits the backups of one instance to that many, unless it is 0.
	Newest int
	// NoSnapshots leaves the snapshots out of a status, because a schedule makes many of those too.
	NoSnapshots bool
}

// String returns the filter in the syntax of a URL's query, such as "none" or "of=db&of=module.shop".
func (f BackupFilter) String() string {
	var terms []string
	if f.None {
		terms = append(terms, "none")
	}
	for _, word := range f.Of {
		terms = append(terms, "of="+url.QueryEscape(word))
	}
	if f.Newest > 0 {
		terms = append(terms, "newest="+strconv.Itoa(f.Newest))
	}
	if f.NoSnapshots {
		terms = append(terms, "no-snapshots")
	}
	return strings.Join(terms, "&")
}

// ParseBackupFilter reads the result of BackupFilter.String. It ignores unknown terms, which a later release may add.
func ParseBackupFilter(text string) (BackupFilter, error) {
	if len(text) > MaxBackupsHeader {
		return BackupFilter{}, invalidBackupFilter(fmt.Sprintf("at most %d bytes", MaxBackupsHeader))
	}
	terms, err := url.ParseQuery(text)
	if err != nil {
		return BackupFilter{}, invalidBackupFilter("terms as in a URL's query, such as none or of=db&of=web")
	}
	f := BackupFilter{None: terms.Has("none"), Of: terms["of"], NoSnapshots: terms.Has("no-snapshots")}
	if terms.Has("newest") {
		f.Newest, err = strconv.Atoi(terms.Get("newest"))
		if err != nil || f.Newest < 1 {
			return BackupFilter{}, invalidBackupFilter("1 or more for newest")
		}
	}
	return f, nil
}

func invalidBackupFilter(want string) error {
	return &Error{Code: CodeInvalid, Message: "header " + BackupsHeader + ": want " + want}
}
