package textfile

import "bytes"

// Placeholder is the error for a file that an extension of git has left in the place of the real one. Its text says
// what the file is, and how to get the real one.
type Placeholder string

// Error returns the text.
func (p Placeholder) Error() string { return "it is " + string(p) }

// FindPlaceholder returns what a file that begins with head stands in for, or "" if it is real.
func FindPlaceholder(head []byte) Placeholder {
	starts := func(text string) bool { return bytes.HasPrefix(head, []byte(text)) }
	switch {
	case starts("version https://git-lfs.github.com/spec/"), starts("version https://hawser.github.com/spec/"):
		return "a Git LFS pointer, not the file itself: install Git LFS and run git lfs pull in the checkout " +
			"(a followed branch and a git:: module never get such files)"
	case starts("/annex/objects/"), bytes.HasPrefix(bytes.TrimLeft(head, "./"), []byte("git/annex/objects/")):
		return "a git-annex pointer, not the file itself: run git annex get in the checkout"
	case starts("\x00GITCRYPT\x00"):
		return "a file that git-crypt has encrypted: run git-crypt unlock in the checkout"
	}
	return ""
}
