// Package secrets seals a spec's secrets with the user's local key, and decides what happens when that key is missing.
// Begin with Seal. The cryptography is in package seal.
package secrets
