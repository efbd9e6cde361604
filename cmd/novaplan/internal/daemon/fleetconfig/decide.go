package fleetconfig

// standing is what a member knows of one block. Its texts are those of config.Block, and "" where there is no block.
type standing struct {
	file   string // in this member's file now
	seen   string // in that file when the member last compared it with the record
	record string // in force, or unreadable

	isFirst  bool // the member has never compared its file, or can't read what it saw then
	isAuthor bool // what is in force came from this member
	isAlone  bool // the cluster has no other member

	onlySignersChanged bool // file and seen differ at most in the content of allowed_signers
	hasLostSigners     bool // allowed_signers can't be read, so file has no keys
}

// unreadable stands for a text that this member's key doesn't open. It is the text of no block.
const unreadable = "?"

// action is what a member does to the record about one block.
type action string

const (
	leave   action = "leave"
	publish action = "publish"
	remove  action = "remove"
)

// decide lets only edits through. A file that merely differs from the record may be older than it.
func (s standing) decide() action {
	switch {
	case s.file == s.record:
		return leave
	case s.isFirst: // Nothing tells an edit from an old file. A lone server, as after a restore, has just been set up.
		if s.file != "" && (s.record == "" || s.isAlone) {
			return publish
		}
	case s.file == s.seen:
	case s.onlySignersChanged && s.seen != s.record: // Nobody has asked for the rest of this old block.
	case s.onlySignersChanged && s.hasLostSigners && !s.isAuthor: // The keys in force are from another member's file.
	case s.file != "":
		return publish
	case s.isAuthor && s.seen == s.record:
		return remove
	}
	return leave
}
