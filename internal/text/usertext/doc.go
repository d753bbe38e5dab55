// Package usertext reads text files as editors and shells save them, and escapes untrusted text for terminals.
package usertext
