# SPDX-License-Identifier: Apache-2.0
"""Compares fleet with Docker Compose, by what the programs see. See README.md."""
