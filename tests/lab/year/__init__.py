# SPDX-License-Identifier: Apache-2.0
"""A year of ordinary days, judged by what visitors get. See README.md."""
