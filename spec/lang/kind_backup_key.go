package lang

import (
	"bytes"
	"strings"

	"filippo.io/age"
	"github.com/zclconf/go-cty/cty"

	"github.com/novaplan/novaplan/internal/lazy"
	"github.com/novaplan/novaplan/spec"
)

var backupKeyType = cty.Object(map[string]cty.Type{"address": cty.String, "name": cty.String, "recipient": cty.String})

var backupKeyTable = (&table[spec.BackupKey]{
	kindName: "backup_key",
	doc:      "A key that [encrypts backups](../data/backup-places.md#encryption).",
	fields: []field[spec.BackupKey]{
		nameField(func(k *spec.BackupKey) *string { return &k.Name }).withDoc(unshownNameDoc),
		secretField("private_key", func(k *spec.BackupKey) *spec.Secret { return &k.PrivateKey }).
			mandatory().withDoc("the text that `age-keygen` writes"),
		sharedField(func(k *spec.BackupKey) *spec.Sharing { return &k.Sharing }),
	},
	newValue: func(b *block) spec.BackupKey { return spec.BackupKey{Source: b.source()} },
	setIdentity: func(k *spec.BackupKey, a spec.Address, name string) {
		k.Address, k.Name = a, orDefault(k.Name, name)
	},
	check: (*checker).checkBackupKey,
	typ:   backupKeyType,
	value: func(_ *evaluator, k *spec.BackupKey) cty.Value {
		recipient := str(k.Recipient)
		if k.Recipient == "" { // The private key depends on a variable without a value.
			recipient = cty.UnknownVal(cty.String)
		}
		return cty.ObjectVal(map[string]cty.Value{
			"address": str(k.Address), "name": str(k.Name), "recipient": recipient,
		})
	},
}).build("backup_key")

// checkBackupKey reduces the text to its key, and derives the public one. Its errors quote nothing of the text.
func (c *checker) checkBackupKey(k *spec.BackupKey) {
	if c.ev.replay != nil { // The key is sealed. Whoever opens it compares the two.
		//lint:ignore SA1019 Backups use X25519, the only native key that Debian's age can open.
		if _, err := age.ParseX25519Recipient(k.Recipient); err != nil {
			c.fail("private_key", "Invalid recipient", "recipient is the public key, as `age-keygen -y` prints it.")
		}
		return
	}
	text, given := k.PrivateKey.Plain()
	if !given && len(c.ev.unset) > 0 {
		return
	}
	all, err := age.ParseIdentities(strings.NewReader(strings.TrimSpace(strings.TrimPrefix(text, "\ufeff"))))
	if err == nil && len(all) == 1 {
		if key, ok := all[0].(*age.X25519Identity); ok {
			k.PrivateKey, k.Recipient = spec.NewSecret(key.String()), key.Recipient().String()
			return
		}
	}
	c.ev.errorOnce(c.block.def, "Invalid value for private_key", "In this block, private_key "+backupKeyProblem(text))
}

// backupKeyProblem says what a text is instead of one private key. It advises a new key only if the user seems to have
// none, because a new one opens no earlier backup.
func backupKeyProblem(text string) string {
	const (
		prefix  = "AGE-SECRET-KEY-"
		makeOne = "Make one with `age-keygen -o backup.key`, and write private_key = file(\"backup.key\"). " +
			"From age 1.4 on, add -pq=false: post-quantum keys are not supported."
	)
	text = strings.TrimSpace(strings.TrimPrefix(text, "\ufeff"))
	switch keys := strings.Count(text, prefix); {
	case strings.Contains(text, prefix+"PQ-"):
		return "is a post-quantum key, and must be an X25519 key of age. " + makeOne
	case keys > 1:
		return "holds several keys, and must hold exactly one. Give each a backup_key block of its own."
	case keys == 1 && !strings.Contains("\n"+text, "\n"+prefix):
		return "has other text before the key on the same line. If its line breaks were lost, the key is now part " +
			"of a comment. Keep only the word that begins with " + prefix + "."
	case keys == 1:
		return "has a key that is cut off or mistyped, or other lines that are no comments. Copy the line that " +
			"begins with " + prefix + " again, and nothing else."
	case strings.Contains(text, "age-encryption.org/"), strings.Contains(text, "BEGIN AGE ENCRYPTED FILE"):
		return "is encrypted, and must be without a passphrase. Give it what `age -d` prints for that file."
	case strings.HasPrefix(text, "age1"), strings.Contains(text, "public key: age1"):
		return "holds the public key, which can't open backups. Give it the private one, which begins with " +
			prefix + " and is in the file that age-keygen wrote."
	case !strings.ContainsAny(text, " \n") && (strings.HasSuffix(text, ".key") || strings.HasSuffix(text, ".txt")):
		return "seems to be the name of a file, and must be its content. Write file(...) around the name."
	}
	return "must hold exactly one X25519 key of age, without a passphrase. " + makeOne
}

// writtenBackupSecret matches a private key of age, or the literal secret of a bucket. Its last group is the secret.
var writtenBackupSecret = lazy.Regexp(`(AGE-SECRET-KEY-|secret_key"?[ \t]*[=:][ \t]*")([\w+/=-]+)`)

// maskBackupSecrets overwrites those with as many stars.
func maskBackupSecrets(text []byte) []byte {
	if !bytes.Contains(text, []byte("AGE-SECRET")) && !bytes.Contains(text, []byte("secret_key")) {
		return text
	}
	text = bytes.Clone(text)
	for _, at := range writtenBackupSecret().FindAllSubmatchIndex(text, -1) {
		copy(text[at[4]:], strings.Repeat("*", at[5]-at[4]))
	}
	return text
}
