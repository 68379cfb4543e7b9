"""Decides which files of a directory are uploaded, in the same way as `windlass run --upload`.

This follows the crate `files` module by module, and a test compares the results. It cannot call the command
line, which other systems than Linux lack.
"""
