"""Behaviour that the broker must provide to a published client, with one file per subject."""
